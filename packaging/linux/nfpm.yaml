# The packages for Debian, Red Hat and their relatives: .ci/release sets the variables, and runs nfpm
# in the folder with the files of a release.
name: understudy
arch: ${PROCESSOR}
version: ${VERSION}
section: net
maintainer: ${MAINTAINER}
homepage: ${HOMEPAGE}
license: Apache-2.0
description: |
  Apache Kafka (ZooKeeper mode) and ZooKeeper in one program
  Servers and command-line tools that take the clients, configuration files and
  data directories of Apache Kafka 3.9 and Apache ZooKeeper 3.9, without a JVM.
contents:
  - {src: understudy, dst: /usr/bin/understudy}
  - {src: linux/server.properties, dst: /etc/understudy/server.properties, type: config|noreplace, file_info: {group: understudy, mode: 0640}}
  - {src: linux/zoo.cfg, dst: /etc/understudy/zoo.cfg, type: config|noreplace, file_info: {group: understudy, mode: 0640}}
  - {src: units, dst: /usr/lib/systemd/system}
  - {src: examples, dst: /usr/share/doc/understudy/examples}
  - {src: docs, dst: /usr/share/doc/understudy/docs}
  - {src: "./*.md", dst: /usr/share/doc/understudy/}
  - {src: LICENSE, dst: /usr/share/doc/understudy/copyright}
  - {src: LICENSES-OF-MODULES, dst: /usr/share/doc/understudy/LICENSES-OF-MODULES}
  - {src: completions/understudy.bash, dst: /usr/share/bash-completion/completions/understudy}
  - {src: completions/understudy.fish, dst: /usr/share/fish/vendor_completions.d/understudy.fish}
  - {src: completions/_understudy, dst: /usr/share/zsh/vendor-completions/_understudy, packager: deb}
  - {src: completions/_understudy, dst: /usr/share/zsh/site-functions/_understudy, packager: rpm}
scripts:
  preinstall: linux/preinstall
  postinstall: linux/postinstall
  preremove: linux/preremove
  postremove: linux/postremove
deb:
  predepends: [passwd] # for useradd
rpm:
  buildhost: localhost
  group: Applications/Internet
  compression: gzip
overrides:
  rpm:
    depends: [/usr/sbin/useradd]
