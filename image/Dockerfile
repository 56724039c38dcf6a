# The container image; image/build collects the files. Nothing runs during the build, so it needs no
# emulation of other processors.
ARG BASE=docker.io/library/bash:5.2.37
FROM $BASE
ARG TARGETARCH
COPY root/ /
COPY release/LICENSE* /usr/share/licenses/understudy/
COPY release/understudy-linux-$TARGETARCH /usr/sbin/understudy
# What the user 1000 writes: data, settings, and the start scripts that Testcontainers changes.
COPY --chown=1000:0 --chmod=775 confluent/ /etc/confluent/docker/
COPY --chown=1000:0 --chmod=775 kafka/ /etc/kafka/
COPY --chown=1000:0 --chmod=775 installation/ /opt/kafka/
COPY --chown=1000:0 --chmod=775 home/ /home/appuser/
COPY --chown=1000:0 --chmod=775 empty/ /var/lib/kafka/data/
COPY --chown=1000:0 --chmod=775 empty/ /var/lib/zookeeper/data/
COPY --chown=1000:0 --chmod=775 empty/ /var/lib/zookeeper/log/
COPY --chown=1000:0 --chmod=775 empty/ /conf/
COPY --chown=1000:0 --chmod=775 empty/ /data/
COPY --chown=1000:0 --chmod=775 empty/ /datalog/
COPY --chown=1000:0 --chmod=775 empty/ /logs/
# The volumes of Bitnami's images, whose user is 1001.
COPY --chown=1001:0 --chmod=777 bitnami/ /bitnami/
# For the settings of tools, which the container writes when it starts.
COPY --chown=1001:0 --chmod=775 empty/ /opt/bitnami/kafka/config/
COPY --chown=1001:0 --chmod=775 empty/ /opt/bitnami/zookeeper/conf/
VOLUME /var/lib/kafka/data /data /datalog
ENV PATH=/usr/sbin:/usr/bin:/sbin:/bin:/opt/kafka/bin
WORKDIR /home/appuser
ARG VARIANT=apache
ENV UNDERSTUDY_IMAGE=$VARIANT
ARG USER=1000
USER $USER
EXPOSE 9092
ENTRYPOINT []
CMD ["understudy", "container"]
