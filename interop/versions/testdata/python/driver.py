"""Reads the commands of doc.go, and answers them. It runs on Python 3.8, too."""
import logging
import sys
import traceback

SERVERS = sys.argv[1]


def serve(client: object) -> None:
    """Each command is a method of the client, which returns a list of results or None."""
    logging.basicConfig(level=logging.WARNING)
    for line in sys.stdin:
        command, *words = line.split()
        try:
            print("ok", *getattr(client, command)(*words) or [], flush=True)
        except Exception as error:
            traceback.print_exc()
            print("failed", *repr(error).split(), flush=True)
