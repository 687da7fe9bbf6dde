# A pool of Hetzner Cloud servers. NOT RUN: the commands were only checked against the documentation of hcloud.
#
# The nodes need hcloud, and HCLOUD_TOKEN in their environment. Replace the SSH key and both URLs, and choose a type that
# `hcloud server-type list` shows. The size must fit that type.
pools:
  hetzner:
    trust: [protected, repository]
    size: {cpu: 4, memory: 14Gi}
    max: 10
    billing_period: 1h # Hetzner bills each started hour
    url: https://ci.example.com
    # The nodes' package brings Docker, git, git-lfs and the AppArmor profile. The mask keeps it from starting a node.
    setup: |
      export DEBIAN_FRONTEND=noninteractive
      systemctl mask narwhal
      # Docker Hub limits anonymous pulls. Run `narwhal registry set docker.io` once, or use a mirror:
      # mkdir -p /etc/docker; echo '{"registry-mirrors": ["https://mirror.example.com"]}' >/etc/docker/daemon.json
      apt-get update
      apt-get install -y curl
      curl -fsSL -o /var/cache/narwhal.deb https://downloads.example.com/narwhal.deb
      apt-get install -y --install-recommends /var/cache/narwhal.deb
    create: |
      hcloud server create --name "$NARWHAL_MACHINE" --type ccx23 --image debian-12 --location fsn1 --ssh-key admin \
        --label "narwhal-pool=$NARWHAL_POOL" --user-data-from-file "$NARWHAL_CLOUD_INIT_FILE"
    list: hcloud server list --selector "narwhal-pool=$NARWHAL_POOL" --output noheader --output columns=name
    destroy: hcloud server delete "$NARWHAL_MACHINE"
