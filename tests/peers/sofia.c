/* A telephone over Sofia-SIP, FreeSWITCH's stack: orders on standard input, what happens on standard output.

   sofia ADDRESS PORT HERTZ NUMBER [USER PASSWORD REGISTRAR]

   As in FreeSWITCH, the stack handles no media: descriptions are written here, and RTP is sent from here. */

#include <arpa/inet.h>
#include <math.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <sofia-sip/auth_module.h>
#include <sofia-sip/msg_header.h>
#include <sofia-sip/nua.h>
#include <sofia-sip/sip_header.h>
#include <sofia-sip/sip_status.h>

static const char *address, *user, *password, *registrar;
static char own[128], asserted[192];
static int port, hertz, rtp, version, sending, held, event_number = 101;
static nua_t *nua;
static nua_handle_t *call, *held_call, *registration;
static struct sockaddr_in other;
static const char *answer = "";
static FILE *record;
static char digits[32];

static const char *description(const char *direction)
{
    static char text[512];
    snprintf(text, sizeof text,
        "v=0\r\no=FreeSWITCH 1700000000 %d IN IP4 %s\r\ns=FreeSWITCH\r\nc=IN IP4 %s\r\nt=0 0\r\n"
        "m=audio %d RTP/AVP 8 %d\r\na=rtpmap:%d telephone-event/8000\r\n%sa=ptime:20\r\n",
        1700000000 + ++version, address, address, port + 1000, event_number, event_number, direction);
    return text;
}

/* Where to send, and whether: the last description of the other side. */
static void heed(sip_t const *sip)
{
    if (!sip || !sip->sip_payload) return;
    const char *text = sip->sip_payload->pl_data, *at = strstr(text, "c=IN IP4 "), *media = strstr(text, "m=audio ");
    if (!at || !media) return;
    char ip[16] = "";
    sscanf(at + 9, "%15[0-9.]", ip);
    other = (struct sockaddr_in){AF_INET, htons(atoi(media + 8)), {inet_addr(ip)}, {0}};
    for (const char *map = text; (map = strstr(map, "a=rtpmap:")); map++)
        if (strstr(map, "telephone-event/8000") == strchr(map, ' ') + 1) event_number = atoi(map + 9);
    int hold = strstr(text, "a=sendonly") || strstr(text, "a=inactive");
    sending = !held && !hold;
    answer = hold ? "a=recvonly\r\n" : "";
    puts(held ? "media held here" : hold ? "media held there" : "media active");
}

static void happens(nua_event_t event, int status, char const *phrase, nua_t *n, nua_magic_t *magic, nua_handle_t *handle,
    nua_hmagic_t *mark, sip_t const *sip, tagi_t tags[])
{
    if (status == 401 || status == 407) {
        msg_auth_t const *asked = status == 401 ? (msg_auth_t *)sip->sip_www_authenticate : (msg_auth_t *)sip->sip_proxy_authenticate;
        char proof[256];
        snprintf(proof, sizeof proof, "Digest:%s:%s:%s", msg_params_find(asked->au_params, "realm="), user, password);
        nua_authenticate(handle, NUTAG_AUTH(proof), TAG_END());
    } else if (event == nua_r_register) {
        printf("registered %d\n", status);
    } else if (event == nua_i_invite) {
        call = handle;
        heed(sip);
        nua_respond(handle, SIP_200_OK, SIPTAG_CONTENT_TYPE_STR("application/sdp"),
            SIPTAG_PAYLOAD_STR(description(answer)), TAG_END());
    } else if (event == nua_r_invite) {
        heed(sip);
    } else if (event == nua_r_refer) {
        printf("transfer %d\n", status);
    } else if (event == nua_i_notify && sip && sip->sip_payload) {
        printf("transfer %.3s\n", sip->sip_payload->pl_data + strlen("SIP/2.0 "));
    } else if (event == nua_i_state) {
        int state = nua_callstate_init;
        tl_gets(tags, NUTAG_CALLSTATE_REF(state), TAG_END());
        if (state == nua_callstate_ready) puts("confirmed");
        /* A queue's next INVITE can arrive before the 200 to our BYE. The old call's end must not silence the new one. */
        if (state == nua_callstate_terminated && handle == call) sending = 0;
        if (state == nua_callstate_terminated) puts("disconnected");
    }
}

/* An attended transfer of the held call to the far party of the present one (RFC 5589, section 7). */
static void refer_with_replaces(void)
{
    su_home_t *home = nua_handle_home(call);
    char *query = sip_headers_as_url_query(home, SIPTAG_REPLACES(nua_handle_make_replaces(call, home, 0)), TAG_END());
    char *target = url_as_string(home, nua_handle_remote(call)->a_url);
    nua_refer(held_call, SIPTAG_REFER_TO_STR(su_sprintf(home, "<%s?%s>", target, query)), TAG_END());
}

static void obey(char *order)
{
    char *what = strchr(order, ' ');
    if (what) *what++ = 0;
    held = strcmp(order, "hold") ? strcmp(order, "resume") ? held : 0 : 1;
    if (!strcmp(order, "call")) held_call = call, held = 0;
    if (!strcmp(order, "call")) call = nua_handle(nua, NULL, SIPTAG_FROM_STR(own), SIPTAG_TO_STR(what), TAG_END());
    if (!strcmp(order, "call") || !strcmp(order, "hold") || !strcmp(order, "resume"))
        nua_invite(call, SIPTAG_CONTENT_TYPE_STR("application/sdp"), SIPTAG_HEADER_STR(asserted),
            SIPTAG_PAYLOAD_STR(description(held ? "a=sendonly\r\n" : "")), TAG_END());
    if (!strcmp(order, "record")) {
        if (record) fclose(record);
        record = fopen(what, "w");
        fwrite("data\0\0\0\0", 8, 1, record);
    }
    if (!strcmp(order, "digits")) strcpy(digits, what);
    if (!strcmp(order, "transfer")) nua_refer(call, SIPTAG_REFER_TO_STR(what), TAG_END());
    if (!strcmp(order, "join")) refer_with_replaces();
    if (!strcmp(order, "hangup")) nua_bye(call, TAG_END());
}

static int from_alaw(unsigned char code)
{
    code ^= 0x55;
    int exponent = code >> 4 & 7, value = (code & 15) * 16 + (exponent ? 264 : 8);
    return (code & 128 ? 1 : -1) * (exponent > 1 ? value << (exponent - 1) : value);
}

static unsigned char to_alaw(int sample)
{
    int size = abs(sample), exponent = 7;
    while (exponent && size < 128 << exponent) exponent--;
    return ((sample < 0 ? 0 : 128) | exponent << 4 | (size >> (exponent ? exponent + 3 : 4) & 15)) ^ 0x55;
}

/* Every 20 ms: a packet of the tone, or of a digit (RFC 4733: five packets with its duration, three with its end). */
static void send_packet(void)
{
    static unsigned sequence, stamp, step;
    unsigned char packet[172] = {0x80, 8, ++sequence >> 8, sequence, 0, 0, 0, 0, 's', 'o', 'f', 'i'};
    unsigned size = 172, at = htonl(stamp);
    stamp += 160;
    if (*digits) {
        static unsigned began;
        if (!step) began = at;
        unsigned duration = 160 * (step < 5 ? step + 1 : 5);
        packet[1] = step ? event_number : event_number | 128;
        packet[12] = *digits - '0', packet[13] = step < 5 ? 10 : 138, packet[14] = duration >> 8, packet[15] = duration;
        size = 16, at = began;
        if (++step == 8) step = 0, memmove(digits, digits + 1, strlen(digits));
    } else {
        for (int i = 0; i < 160; i++) packet[12 + i] = to_alaw(16000 * sin(2 * M_PI * hertz * ((stamp + i) % 8000) / 8000));
    }
    memcpy(packet + 4, &at, 4);
    sendto(rtp, packet, size, 0, (struct sockaddr *)&other, sizeof other);
}

static void receive_packets(void)
{
    static unsigned last;
    unsigned char packet[1500];
    for (int size; (size = recv(rtp, packet, sizeof packet, MSG_DONTWAIT)) > 0;) {
        unsigned stamp;
        memcpy(&stamp, packet + 4, 4);
        if ((packet[1] & 127) == event_number && stamp != last) last = stamp, printf("digit %d\n", packet[12]);
        if (!record || (packet[1] & 127) != 8) continue;
        short samples[1500];
        for (int i = 12; i < size; i++) samples[i] = from_alaw(packet[i]);
        fwrite(samples + 12, 2, size - 12, record);
        fflush(record);
    }
}

int main(int count, char **words)
{
    address = words[1], port = atoi(words[2]), hertz = atoi(words[3]);
    if (count > 7) user = words[5], password = words[6], registrar = words[7];
    snprintf(own, sizeof own, "<sip:%s@%s>", words[4], address);
    snprintf(asserted, sizeof asserted, "P-Asserted-Identity: %s", own);
    setvbuf(stdout, NULL, _IOLBF, 0);
    setvbuf(stdin, NULL, _IONBF, 0);
    rtp = socket(AF_INET, SOCK_DGRAM, 0);
    struct sockaddr_in here = {AF_INET, htons(port + 1000), {inet_addr(address)}, {0}};
    if (bind(rtp, (struct sockaddr *)&here, sizeof here)) return 1;

    su_init();
    su_root_t *root = su_root_create(NULL);
    char url[64];
    snprintf(url, sizeof url, "sip:%s:%d;transport=udp", address, port);
    /* As mod_sofia sets them. */
    nua = nua_create(root, happens, NULL, NUTAG_URL(url), NUTAG_MEDIA_ENABLE(0), NUTAG_AUTOALERT(0),
        NUTAG_ALLOW("INFO"), NUTAG_SESSION_TIMER(1800), NUTAG_MIN_SE(90), SIPTAG_SUPPORTED_STR("timer, path, replaces"),
        SIPTAG_USER_AGENT_STR("FreeSWITCH"), TAG_END());
    if (!nua) return 1;
    if (registrar) {
        char at[64], to[128];
        snprintf(at, sizeof at, "sip:%s", registrar);
        snprintf(to, sizeof to, "<sip:%s@%s>", user, registrar);
        registration = nua_handle(nua, NULL, SIPTAG_FROM_STR(to), SIPTAG_TO_STR(to), TAG_END());
        nua_register(registration, NUTAG_REGISTRAR(at), SIPTAG_EXPIRES_STR("60"),
            NUTAG_OUTBOUND("no-validate no-options-keepalive"), TAG_END());
    }
    puts("ready");
    for (struct timespec now, next = {0, 0};;) {
        su_root_step(root, 5);
        receive_packets();
        clock_gettime(CLOCK_MONOTONIC, &now);
        if (now.tv_sec > next.tv_sec || (now.tv_sec == next.tv_sec && now.tv_nsec >= next.tv_nsec)) {
            if (now.tv_sec > next.tv_sec + 1) next = now;
            next.tv_nsec += 20000000;
            if (next.tv_nsec >= 1000000000) next.tv_nsec -= 1000000000, next.tv_sec++;
            if (sending) send_packet();
        }
        struct pollfd input = {0, POLLIN, 0};
        static char line[256];
        if (poll(&input, 1, 0) > 0) {
            if (!fgets(line, sizeof line, stdin)) return 0;
            line[strcspn(line, "\n")] = 0;
            obey(line);
        }
    }
}
