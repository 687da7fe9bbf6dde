# The image of a job's private Docker engine, for --engine-image. A node builds the same image by itself if that flag is
# not set. Use this file for another base, a private CA, or nodes that cannot reach the distribution's packages:
#
#   docker build -f engine.Dockerfile --build-arg BASE=debian:13-slim -t registry.example/narwhal-engine .
ARG BASE=debian:13-slim
FROM ${BASE}
RUN apt-get -qq update \
 && DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends install \
      ca-certificates docker.io git iptables pigz \
 && rm -rf /var/cache/apt/* /var/lib/apt/lists/*
