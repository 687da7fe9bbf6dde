# A pool whose machines are containers on the leader's Docker engine. Each runs one job as a process, so the job's
# "image" is ignored. Jobs select the pool with "labels: {pool: containers}".
#
# Set POOL_IMAGE in the environment of the nodes. The image needs narwhal, git and the tools of the jobs. If several
# hosts can lead, also set DOCKER_HOST, so that they all use the same engine.
pools:
  containers:
    labels: {pool: containers}
    trust: [protected, repository]
    executor: process
    ephemeral: true
    size: {cpu: 2, memory: 2Gi}
    max: 10
    idle: 1m
    join_timeout: 2m
    create: |
      docker create --name "$NARWHAL_MACHINE" --label "narwhal-pool=$NARWHAL_POOL" --network "${POOL_NETWORK:-bridge}" \
        --memory 2304m --entrypoint sh "$POOL_IMAGE" -c "exec $NARWHAL_WORKER_COMMAND"
      docker cp "$NARWHAL_TOKEN_FILE" "$NARWHAL_MACHINE:/etc/narwhal-worker-token"
      docker start "$NARWHAL_MACHINE"
    list: docker ps --all --filter "label=narwhal-pool=$NARWHAL_POOL" --format '{{.Names}}'
    destroy: docker rm --force --volumes "$NARWHAL_MACHINE"
