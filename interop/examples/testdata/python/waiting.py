"""Runs a cluster until it is killed."""

import signal

import understudy

print(understudy.start().bootstrap_servers, flush=True)
signal.pause()
