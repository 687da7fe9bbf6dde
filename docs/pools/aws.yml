# A pool of EC2 instances. NOT RUN: the commands were only checked against the documentation of the AWS CLI.
#
# The nodes need the AWS CLI, a region, and the permissions ec2:RunInstances, ec2:CreateTags, ec2:DescribeInstances and
# ec2:TerminateInstances. Replace the image, the subnet, the security group and both URLs. The image is Debian or Ubuntu
# with cloud-init, and a root volume that is large enough for your jobs. The security group needs no inbound rule.
# Give the instances no IAM role, because their jobs could use it.
pools:
  aws:
    trust: [protected, repository]
    size: {cpu: 4, memory: 14Gi}
    max: 20
    idle: 10m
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
    # The client token makes the CLI's own retries start only one instance.
    create: |
      aws ec2 run-instances --count 1 --instance-type m6i.xlarge --image-id ami-0123456789abcdef0 \
        --subnet-id subnet-0123456789abcdef0 --security-group-ids sg-0123456789abcdef0 \
        --client-token "$NARWHAL_MACHINE" --user-data "file://$NARWHAL_CLOUD_INIT_FILE" \
        --tag-specifications \
        "ResourceType=instance,Tags=[{Key=Name,Value=$NARWHAL_MACHINE},{Key=narwhal-pool,Value=$NARWHAL_POOL}]"
    list: |
      aws ec2 describe-instances --output text --query "Reservations[].Instances[].Tags[?Key=='Name'].Value" \
        --filters "Name=tag:narwhal-pool,Values=$NARWHAL_POOL" \
        Name=instance-state-name,Values=pending,running,stopping,stopped
    destroy: |
      ids=$(aws ec2 describe-instances --output text --query "Reservations[].Instances[].InstanceId" \
        --filters "Name=tag:Name,Values=$NARWHAL_MACHINE")
      if [ -n "$ids" ]; then aws ec2 terminate-instances --instance-ids $ids; fi
