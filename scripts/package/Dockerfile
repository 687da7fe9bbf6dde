# The container image of a node. scripts/dist.sh builds it in a directory that has the binary and the licences.
ARG BASE
FROM ${BASE}

ARG PACKAGES
RUN if [ -n "$PACKAGES" ]; then \
      apt-get update && apt-get install -y --no-install-recommends $PACKAGES && rm -rf /var/lib/apt/lists/*; \
    fi && git --version

COPY narwhal /usr/local/bin/
COPY LICENSE THIRD_PARTY_LICENSES /usr/share/doc/narwhal/

ARG VERSION
LABEL org.opencontainers.image.title=narwhal \
      org.opencontainers.image.version=${VERSION} \
      org.opencontainers.image.licenses=BSD-2-Clause \
      org.opencontainers.image.source=https://github.com/codepr/narwhal

# Jobs run on the host's engine, which cannot mount a file of this image.
ENV NARWHAL_COPY_BINARY=true
EXPOSE 9797 9898 9898/udp
ENTRYPOINT ["narwhal"]
CMD ["node"]
