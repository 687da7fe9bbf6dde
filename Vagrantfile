# Four machines on a private network: a RabbitMQ broker and three narwhal nodes. Each is provisioned by
# scripts/provision.sh, as real hosts are.
#
#   vagrant up      prints the cluster's URL; needs Go and rsync on the host, which builds the binary
#   vagrant ssh node1 -c 'sudo narwhal status'
#
#   scripts/images.sh vagrant && vagrant up --provider docker      containers instead of virtual machines
#
# With VirtualBox and libvirt, each node has 2 GB and the broker 1 GB, and jobs run in Docker. With the Docker provider, the
# machines are containers that boot systemd, with CAP_SYS_ADMIN, and jobs run as processes. Its host needs Go, and Debian
# to build the image. `make test-full` runs that provider. No test runs the other two.
#
# Use the same variables for each vagrant command. Their defaults are below.
#
#   NARWHAL_BOX            the box, which must be Debian or Ubuntu
#   NARWHAL_BOX_URL        the URL or path of the box's file or metadata, instead of HashiCorp's registry
#   NARWHAL_VAGRANT_IMAGE  the Docker provider's image
#   NARWHAL_VAGRANT_NET    the private /24 network
#   NARWHAL_BINARY         a static Linux binary to install; the host then needs no Go
require "fileutils"
require "net/ssh"
require "securerandom"

# Start the machines in order, because the others need the first node's join token. libvirt would start them all at once.
ENV["VAGRANT_NO_PARALLEL"] = "yes"

# setting returns an environment variable, or the default if the variable is unset or empty.
def setting(name, default = nil)
  ENV[name].to_s.empty? ? default : ENV[name]
end

BOX = setting("NARWHAL_BOX", "debian/bookworm64")
BOX_URL = setting("NARWHAL_BOX_URL")
IMAGE = setting("NARWHAL_VAGRANT_IMAGE", "narwhal/vagrant:local")
PREBUILT = setting("NARWHAL_BINARY")
NET = setting("NARWHAL_VAGRANT_NET", "192.168.56")
unless NET.match?(/\A\d{1,3}(\.\d{1,3}){2}\z/)
  abort "NARWHAL_VAGRANT_NET is #{NET.inspect}; want the first three parts of an IPv4 address, such as 192.168.56"
end
QUEUE = "#{NET}.10"
NODES = { "node1" => "#{NET}.11", "node2" => "#{NET}.12", "node3" => "#{NET}.13" }.freeze
HYPERVISORS = %w[virtualbox libvirt].freeze
FIRST, LAST = NODES.keys.first, NODES.keys.last

# Secrets pass between the machines through this host directory. git ignores it, and it is not synced to the machines.
SECRETS = File.join(__dir__, ".vagrant", "narwhal")
TOKEN = File.join(SECRETS, "join-token")
PASSWORD = File.join(SECRETS, "amqp-password")
AMQP_URL = File.join(SECRETS, "amqp-url")
SSH_KEY = File.join(SECRETS, "ssh-key") # for the Docker provider
FileUtils.mkdir_p(SECRETS, mode: 0o700)
# The token is empty until the first node has started. Vagrant requires an uploaded file to exist before it runs.
[[TOKEN, ""], [PASSWORD, SecureRandom.hex(16)]].each do |file, text|
  File.write(file, text, perm: 0o600) unless File.exist?(file)
end
unless File.exist?(SSH_KEY)
  key = OpenSSL::PKey::EC.generate("prime256v1")
  File.write("#{SSH_KEY}.pub", "#{key.ssh_type} #{[key.to_blob].pack("m0")}\n")
  File.write(SSH_KEY, key.to_pem, perm: 0o600)
end
File.write(AMQP_URL, "amqp://narwhal:#{File.read(PASSWORD).strip}@#{QUEUE}:5672/", perm: 0o600)
GUEST_AMQP_URL = "/tmp/narwhal-amqp-url"

BINARY = File.join(__dir__, "bin", "linux", "narwhal")

# A container has no Docker engine of its own, so its jobs run as processes.
PROVISION = '[ ! -e /.dockerenv ] || set -- "$@" --no-docker; /vagrant/scripts/provision.sh "$@"'

# arguments returns the arguments of provision.sh for a node. The nodes join by address, so they need no mDNS.
def arguments(name, ip)
  args = ["--binary", "/vagrant/bin/linux/narwhal", "--name", name, "--address", ip, "--no-mdns",
          "--amqp-file", GUEST_AMQP_URL]
  name == FIRST ? args : args + ["--join", NODES[FIRST], "--token-file", "/tmp/narwhal-join-token"]
end

# prepare_binary copies NARWHAL_BINARY to BINARY, or else builds BINARY.
def prepare_binary
  FileUtils.mkdir_p(File.dirname(BINARY))
  if PREBUILT
    abort "NARWHAL_BINARY is #{PREBUILT}, which is not a file" unless File.file?(PREBUILT)
    FileUtils.install(PREBUILT, BINARY, mode: 0o755) unless File.identical?(PREBUILT, BINARY)
  elsif !system({ "GOOS" => "linux", "CGO_ENABLED" => "0" },
                "go", "build", "-tags", "disable_grpc_modules", "-o", BINARY, "./cmd/narwhal", chdir: __dir__)
    abort "go build failed; install Go, or set NARWHAL_BINARY to a narwhal binary for Linux"
  end
end

# check_image stops Docker from looking for a missing image in a registry.
def check_image
  return if system("docker", "image", "inspect", IMAGE, out: File::NULL)

  abort "the image #{IMAGE} is missing; build it with: sudo scripts/images.sh vagrant"
end

# as_root runs a command on the machine and returns its output.
def as_root(machine, command)
  out = +""
  machine.communicate.sudo(command) { |stream, text| out << text if stream == :stdout }
  out
end

Vagrant.configure("2") do |config|
  config.vm.box = BOX
  config.vm.box_url = BOX_URL if BOX_URL
  config.vm.synced_folder ".", "/vagrant", type: "rsync", rsync__exclude: [".git/", ".vagrant/"]
  HYPERVISORS.each do |provider|
    config.vm.provider(provider) do |machine|
      machine.cpus = 2
      # A job requests 1Gi by default, and a node reserves some memory for itself.
      machine.memory = 2048
    end
  end

  config.vm.provider "docker" do |docker, override|
    override.vm.box = nil
    override.vm.synced_folder ".", "/vagrant", disabled: true
    override.ssh.username = "root"
    override.ssh.private_key_path = SSH_KEY
    override.ssh.insert_key = false
    docker.image = IMAGE
    docker.has_ssh = true
    docker.stop_timeout = 60
    docker.volumes = ["#{__dir__}/scripts:/vagrant/scripts:ro", "#{File.dirname(BINARY)}:/vagrant/bin/linux:ro",
                      "#{SSH_KEY}.pub:/etc/ssh/vagrant.pub:ro"]
    # systemd needs these; see scripts/container_init.sh.
    docker.create_args = %w[--cap-add SYS_ADMIN --cap-add SYS_NICE --security-opt apparmor=unconfined
                            --cgroupns private --tmpfs /run --tmpfs /run/lock]
  end

  config.trigger.before :up do |trigger|
    trigger.name = "prepare narwhal for Linux"
    trigger.ruby do |_env, machine|
      check_image if machine.provider_name == :docker
      prepare_binary
    end
  end

  config.vm.define "queue" do |queue|
    queue.vm.hostname = "queue"
    queue.vm.network "private_network", ip: QUEUE
    HYPERVISORS.each { |provider| queue.vm.provider(provider) { |machine| machine.memory = 1024 } }
    queue.vm.provision "file", source: AMQP_URL, destination: GUEST_AMQP_URL
    queue.vm.provision "shell", inline: PROVISION, args: ["--broker", "--amqp-file", GUEST_AMQP_URL]
  end

  NODES.each do |name, ip|
    config.vm.define name do |node|
      node.vm.hostname = name
      node.vm.network "private_network", ip: ip
      node.vm.provision "file", source: TOKEN, destination: "/tmp/narwhal-join-token" unless name == FIRST
      node.vm.provision "file", source: AMQP_URL, destination: GUEST_AMQP_URL
      node.vm.provision "shell", inline: PROVISION, args: arguments(name, ip)

      if name == FIRST
        node.trigger.after :up, :provision do |trigger|
          trigger.name = "save the join token for the other nodes"
          trigger.ruby { |_env, machine| File.write(TOKEN, as_root(machine, "cat /var/lib/narwhal/join-token")) }
        end
      elsif name == LAST
        node.trigger.after :up do |trigger|
          trigger.name = "show the cluster"
          trigger.ruby do |_env, machine|
            machine.ui.info(as_root(machine, "NARWHAL_DATA_DIR=/var/lib/narwhal narwhal status"))
            machine.ui.success("narwhal: #{NODES.map { |_, address| "http://#{address}:9797/" }.join(" ")}")
            machine.ui.success("to get the token for signing in, run: vagrant ssh #{name} -c 'sudo cat /var/lib/narwhal/api-token'")
          end
        end
      end
    end
  end
end
