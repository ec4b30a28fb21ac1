"""Runs the system's libopus on mono streams. The input and the output are JSON lists of streams.

libopus.py encode BITS_PER_S BANDWIDTH APPLICATION    samples of 48 kHz to packets of 20 ms
libopus.py decode HERTZ                               packets to samples; an empty one is a loss, filled from the next packet
"""

import ctypes
import json
import sys

SET_BITRATE, SET_BANDWIDTH, SET_SIGNAL, SIGNAL_VOICE = 4002, 4008, 4024, 3001
BANDWIDTHS = {"narrow": 1101, "medium": 1102, "wide": 1103, "super-wide": 1104, "full": 1105}
APPLICATIONS = {"voip": 2048, "low-delay": 2051}
FRAME = 960

opus = ctypes.CDLL("libopus.so.0")
opus.opus_encoder_create.restype = ctypes.c_void_p
opus.opus_decoder_create.restype = ctypes.c_void_p


def checked(result: int) -> int:
    if result < 0:
        sys.exit(f"libopus has returned {result}")
    return result


def encode(samples: list[int], bits_per_s: int, bandwidth: int, application: int) -> list[list[int]]:
    encoder = ctypes.c_void_p(opus.opus_encoder_create(48000, 1, application, None))
    for request, value in (SET_BITRATE, bits_per_s), (SET_BANDWIDTH, bandwidth), (SET_SIGNAL, SIGNAL_VOICE):
        checked(opus.opus_encoder_ctl(encoder, request, value))
    buffer = ctypes.create_string_buffer(1500)
    packets = []
    for start in range(0, len(samples), FRAME):
        frame = (ctypes.c_int16 * FRAME)(*samples[start : start + FRAME])
        length = checked(opus.opus_encode(encoder, frame, FRAME, buffer, len(buffer)))
        packets.append(list(buffer.raw[:length]))
    return packets


def decode(packets: list[list[int]], hertz: int) -> list[int]:
    decoder = ctypes.c_void_p(opus.opus_decoder_create(hertz, 1, None))
    buffer = (ctypes.c_int16 * (hertz * 120 // 1000))()
    samples: list[int] = []
    for index, packet in enumerate(packets):
        is_lost = not packet
        payload = bytes(packet or packets[index + 1])
        room = hertz // 50 if is_lost else len(buffer)
        count = checked(opus.opus_decode(decoder, payload, len(payload), buffer, room, int(is_lost)))
        samples += buffer[:count]
    return samples


if sys.argv[1] == "encode":
    settings = int(sys.argv[2]), BANDWIDTHS[sys.argv[3]], APPLICATIONS[sys.argv[4]]
    print(json.dumps([encode(samples, *settings) for samples in json.load(sys.stdin)]))
else:
    print(json.dumps([decode(packets, int(sys.argv[2])) for packets in json.load(sys.stdin)]))
