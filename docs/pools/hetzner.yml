# A pool of Hetzner Cloud servers. NOT RUN: the commands were only checked against the documentation of hcloud.
#
# The nodes need hcloud, and HCLOUD_TOKEN in their environment. Replace the SSH key and both URLs, and choose a type that
# `hcloud server-type list` shows. The size must fit that type.
pools:
  hetzner:
    trust: [protected, repository]
    size: {cpu: 4, memory: 14Gi}
    max: 10
    idle: 10m
    url: https://ci.example.com
    setup: |
      apt-get update
      apt-get install -y curl docker.io git nftables
      curl -fsSL -o /usr/local/bin/narwhal https://downloads.example.com/narwhal
      chmod 755 /usr/local/bin/narwhal
    create: |
      hcloud server create --name "$NARWHAL_MACHINE" --type ccx23 --image debian-12 --location fsn1 --ssh-key admin \
        --label "narwhal-pool=$NARWHAL_POOL" --user-data-from-file "$NARWHAL_CLOUD_INIT_FILE"
    list: hcloud server list --selector "narwhal-pool=$NARWHAL_POOL" --output noheader --output columns=name
    destroy: hcloud server delete "$NARWHAL_MACHINE"
