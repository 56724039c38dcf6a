#!/bin/sh
# How Bitnami's images start their server; the environment says which it is.
case $1 in -*)
  echo "$0: options are not supported: set their keys as variables" >&2
  exit 1
esac
exec understudy container
