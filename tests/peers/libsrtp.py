"""libsrtp as a filter. Each line `METHOD KEY PACKET`, in hexadecimal, gives the packet that results, or `refused`."""

import sys

from pylibsrtp import Error, Policy, Session


def main() -> None:
    sessions: dict[tuple[bool, str], Session] = {}
    for line in sys.stdin:
        method, key, packet = line.split()
        sends = method.startswith("protect")
        if (sends, key) not in sessions:
            kind = Policy.SSRC_ANY_OUTBOUND if sends else Policy.SSRC_ANY_INBOUND
            sessions[sends, key] = Session(Policy(key=bytes.fromhex(key), ssrc_type=kind))
        try:
            print(getattr(sessions[sends, key], method)(bytes.fromhex(packet)).hex())
        except Error:
            print("refused")


if __name__ == "__main__":
    main()
