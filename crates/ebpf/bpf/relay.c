// Forwards the RTP of plain streams at tc ingress. A packet that matches no rule exactly goes on to its socket.
// `cargo xtask ebpf` compiles this file to relay.o. src/rule.rs has the same structures.
//
// Packets are read and written through helpers, because direct access needs CAP_PERFMON on older kernels.
// Without that capability, the verifier of some kernels also requires that a helper's buffer is initialised.

#include <linux/bpf.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <linux/in.h>
#include <linux/in6.h>
#include <linux/ip.h>
#include <linux/ipv6.h>
#include <linux/pkt_cls.h>
#include <linux/udp.h>

#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

// An IPv4 address is mapped to IPv6. The port is in network byte order.
struct address {
    __be32 ip[4];
    __be16 port, zero;
};

struct rule {
    struct address source, local, destination;
    __u32 interface, lease, clock_rate;
    // The end of paid time, and the start of the node's clock.
    __u64 until_ns, origin_ns;
    // What has been forwarded.
    __u64 packets, bytes, g729_packets, last_ns;
    // The state of RFC 3550 A.1 and A.8, as in media::Reception.
    __u64 newest;
    __u32 has_source, ssrc, transit, timestamp, jitter_x16, last_payload;
    // The TOS octet or Traffic Class of the sent packets.
    __u32 traffic_class, zero;
};

// The right of one local address to send.
struct lease {
    __u64 until_ns;
    // Another node may take the address as soon as the process has ended, which closes its sockets.
    __u64 needs_socket;
};

struct {
    __uint(type, BPF_MAP_TYPE_HASH);
    __uint(max_entries, 131072);
    __uint(map_flags, BPF_F_NO_PREALLOC);
    __type(key, struct address);
    __type(value, struct rule);
} rules SEC(".maps");

struct {
    __uint(type, BPF_MAP_TYPE_ARRAY);
    __uint(max_entries, 1024);
    __type(key, __u32);
    __type(value, struct lease);
} leases SEC(".maps");

// For some local ports, the number of packets that went on to the socket. src/probes.rs explains why.
struct {
    __uint(type, BPF_MAP_TYPE_HASH);
    __uint(max_entries, 131072);
    __uint(map_flags, BPF_F_NO_PREALLOC);
    __type(key, struct address);
    __type(value, __u64);
} passed SEC(".maps");

struct datagram {
    struct udphdr udp;
    __u8 flags, kind;
    __be16 sequence;
    __be32 timestamp, ssrc;
};

#define PASS TC_ACT_UNSPEC
// Every link carries this much without fragmentation (RFC 8200 §5).
#define PACKET_MAX 1280
#define DROPOUT_MAX 3000
#define MISORDER_MAX 100
#define G729 18
#define HOP_LIMIT 64
#define DONT_FRAGMENT 0x4000
#define NS 1000000000ULL

// The checks of media::read_rtp. `at` is the offset of the UDP header, and `length` what the IP header leaves for it.
static __always_inline int is_rtp(struct __sk_buff *skb, const struct datagram *it, __u32 at, __u32 length) {
    __u32 payload = it->kind & 0x7f, header = sizeof *it + (it->flags & 0x0f) * 4;
    if (bpf_ntohs(it->udp.len) != length || at + length > skb->len) return 0;
    if (it->flags >> 6 != 2 || (payload >= 72 && payload <= 76)) return 0;
    if (it->flags & 0x10) {
        __be16 extension[2] = {};
        if (bpf_skb_load_bytes(skb, at + header, extension, sizeof extension)) return 0;
        header += 4 + bpf_ntohs(extension[1]) * 4;
    }
    return header <= length;
}

// Counts a packet as media::Reception does. Returns 0, and changes nothing, if it may begin a new sequence.
static __always_inline int count(struct rule *rule, const struct datagram *it, __u64 now) {
    __u64 elapsed = now - rule->origin_ns;
    __u32 ssrc = bpf_ntohl(it->ssrc), timestamp = bpf_ntohl(it->timestamp), sequence = bpf_ntohs(it->sequence);
    __u32 transit = elapsed / NS * rule->clock_rate + elapsed % NS * rule->clock_rate / NS - timestamp;
    if (!rule->has_source) {
        rule->ssrc = ssrc, rule->newest = sequence, rule->transit = transit, rule->timestamp = timestamp;
        rule->has_source = sequence + 1;
    }
    __u16 step = sequence - rule->newest;
    if (ssrc != rule->ssrc || (step >= DROPOUT_MAX && step <= 0xffff - MISORDER_MAX)) return 0;
    if (step < DROPOUT_MAX) rule->newest += step;
    if (timestamp != rule->timestamp) {
        __u32 difference = transit - rule->transit;
        if (difference >> 31) difference = -difference;
        rule->transit = transit, rule->timestamp = timestamp;
        if (difference < rule->clock_rate * 2) rule->jitter_x16 += difference - ((rule->jitter_x16 + 8) >> 4);
    }
    rule->last_payload = it->kind & 0x7f;
    rule->packets++, rule->bytes += bpf_ntohs(it->udp.len) - sizeof it->udp, rule->last_ns = now;
    rule->g729_packets += rule->last_payload == G729;
    return 1;
}

// Leaves a packet to the socket of this local port.
static __always_inline int pass_to(struct address *key) {
    __u64 *packets = bpf_map_lookup_elem(&passed, key);
    if (packets) ++*packets;
    return PASS;
}

// The rule that forwards a packet now. `tuple` has its addresses and ports as bpf_sk_lookup_udp takes them.
static __always_inline struct rule *admit(struct __sk_buff *skb, const struct datagram *it, const __be32 source[4],
                                          struct address *key, struct bpf_sock_tuple *tuple, __u32 tuple_size) {
    if (skb->gso_size || skb->len > ETH_HLEN + PACKET_MAX) return 0;
    struct rule *rule = bpf_map_lookup_elem(&rules, key);
    if (!rule || rule->source.port != it->udp.source) return 0;
    const __be32 *known = rule->source.ip;
    if ((known[0] ^ source[0]) | (known[1] ^ source[1]) | (known[2] ^ source[2]) | (known[3] ^ source[3])) return 0;
    __u32 index = rule->lease;
    struct lease *lease = bpf_map_lookup_elem(&leases, &index);
    if (!lease) return 0;
    if (lease->needs_socket) {
        struct bpf_sock *socket = bpf_sk_lookup_udp(skb, tuple, tuple_size, BPF_F_CURRENT_NETNS, 0);
        if (!socket) return 0;
        bpf_sk_release(socket);
    }
    __u64 now = bpf_ktime_get_ns();
    return now < lease->until_ns && now < rule->until_ns && count(rule, it, now) ? rule : 0;
}

// Sets the ports, and sends the packet. `addresses` is the checksum difference of the new addresses. The UDP checksum is
// updated and not computed, so a damaged packet stays recognisable (RFC 1624).
static __always_inline int send(struct __sk_buff *skb, const struct rule *rule, const struct datagram *it, __u32 at,
                                __u32 addresses) {
    __be16 ports[2] = {rule->local.port, rule->destination.port};
    __be32 before, after;
    __builtin_memcpy(&before, &it->udp, 4);
    __builtin_memcpy(&after, ports, 4);
    __u32 checksum = at + offsetof(struct udphdr, check);
    if (bpf_l4_csum_replace(skb, checksum, 0, addresses, BPF_F_PSEUDO_HDR | BPF_F_MARK_MANGLED_0) ||
        bpf_l4_csum_replace(skb, checksum, before, after, BPF_F_MARK_MANGLED_0 | 4) ||
        bpf_skb_store_bytes(skb, at, ports, sizeof ports, BPF_F_INVALIDATE_HASH) ||
        (skb->vlan_present && bpf_skb_vlan_pop(skb)))
        return TC_ACT_SHOT;
    return bpf_redirect_neigh(rule->interface, 0, 0, 0);
}

static __always_inline __u16 header_sum(struct iphdr *ip) {
    __u32 sum = 0;
#pragma unroll
    for (int i = 0; i < 10; i++) sum += ((__u16 *)ip)[i];
    sum = (sum & 0xffff) + (sum >> 16);
    return sum + (sum >> 16);
}

static __always_inline int forward_ipv4(struct __sk_buff *skb) {
    struct {
        struct iphdr ip;
        struct datagram datagram;
    } packet = {};
    struct iphdr *ip = &packet.ip;
    struct datagram *it = &packet.datagram;
    const __u32 at = ETH_HLEN + sizeof *ip;
    if (bpf_skb_load_bytes(skb, ETH_HLEN, &packet, sizeof packet) || ip->protocol != IPPROTO_UDP) return PASS;
    if (ip->version != 4 || ip->ihl != 5 || ip->frag_off & bpf_htons(0x3fff) || header_sum(ip) != 0xffff) return PASS;

    __be32 source[4] = {0, 0, bpf_htonl(0xffff), ip->saddr};
    struct address key = {{0, 0, bpf_htonl(0xffff), ip->daddr}, it->udp.dest, 0};
    if (!is_rtp(skb, it, at, bpf_ntohs(ip->tot_len) - sizeof *ip)) return pass_to(&key);
    struct bpf_sock_tuple tuple = {.ipv4 = {ip->saddr, ip->daddr, it->udp.source, it->udp.dest}};
    struct rule *rule = admit(skb, it, source, &key, &tuple, sizeof tuple.ipv4);
    if (!rule) return pass_to(&key);

    ip->saddr = rule->local.ip[3], ip->daddr = rule->destination.ip[3];
    ip->tos = rule->traffic_class;
    ip->id = 0, ip->frag_off = bpf_htons(DONT_FRAGMENT), ip->ttl = HOP_LIMIT, ip->check = 0;
    ip->check = ~header_sum(ip);
    if (bpf_skb_store_bytes(skb, ETH_HLEN, ip, sizeof *ip, 0)) return TC_ACT_SHOT;
    return send(skb, rule, it, at, bpf_csum_diff(&tuple.ipv4.saddr, 8, &ip->saddr, 8, 0));
}

static __always_inline int forward_ipv6(struct __sk_buff *skb) {
    struct {
        struct ipv6hdr ip;
        struct datagram datagram;
    } packet = {};
    struct ipv6hdr *ip = &packet.ip;
    struct datagram *it = &packet.datagram;
    const __u32 at = ETH_HLEN + sizeof *ip;
    if (bpf_skb_load_bytes(skb, ETH_HLEN, &packet, sizeof packet) || ip->nexthdr != IPPROTO_UDP) return PASS;
    if (ip->version != 6) return PASS;

    struct address key = {.port = it->udp.dest};
    __builtin_memcpy(key.ip, &ip->daddr, 16);
    // A mapped address would match a rule for IPv4.
    if (!(key.ip[0] | key.ip[1]) && key.ip[2] == bpf_htonl(0xffff)) return PASS;
    if (!it->udp.check || !is_rtp(skb, it, at, bpf_ntohs(ip->payload_len))) return pass_to(&key);
    struct bpf_sock_tuple tuple = {.ipv6 = {.sport = it->udp.source, .dport = it->udp.dest}};
    __builtin_memcpy(tuple.ipv6.saddr, &ip->saddr, 32);
    struct rule *rule = admit(skb, it, tuple.ipv6.saddr, &key, &tuple, sizeof tuple.ipv6);
    if (!rule) return pass_to(&key);

    *(__be32 *)ip = bpf_htonl(6 << 28 | rule->traffic_class << 20), ip->hop_limit = HOP_LIMIT;
    __builtin_memcpy(&ip->saddr, rule->local.ip, 16);
    __builtin_memcpy(&ip->daddr, rule->destination.ip, 16);
    if (bpf_skb_store_bytes(skb, ETH_HLEN, ip, sizeof *ip, 0)) return TC_ACT_SHOT;
    return send(skb, rule, it, at, bpf_csum_diff(tuple.ipv6.saddr, 32, (__be32 *)&ip->saddr, 32, 0));
}

SEC("classifier")
int banyan_relay(struct __sk_buff *skb) {
    // A frame with a VLAN id belongs to its VLAN device, where it comes by again without the tag. Id 0 only gives a priority.
    if (skb->pkt_type != PACKET_HOST || (skb->vlan_present && skb->vlan_tci & 0xfff)) return PASS;
    if (skb->protocol == bpf_htons(ETH_P_IP)) return forward_ipv4(skb);
    return skb->protocol == bpf_htons(ETH_P_IPV6) ? forward_ipv6(skb) : PASS;
}

// The kernel asks for a licence that is compatible with its own; this offers MIT.
char LICENSE[] SEC("license") = "Dual MIT/GPL";
// By this a test finds an object that is older than its source.
char SOURCE[] SEC("source") = SOURCE_SHA256;
