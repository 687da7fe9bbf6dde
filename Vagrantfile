# Four virtual machines on a private network: a RabbitMQ broker and three narwhal nodes. Each is provisioned by
# scripts/provision.sh, as real hosts are.
#
#   vagrant up      prints the cluster's URL; needs Go and rsync on the host, which builds the binary
#   vagrant ssh node1 -c 'sudo narwhal status'
require "fileutils"
require "securerandom"

# Start the machines in order, because the others need the first node's join token. libvirt would start them all at once.
ENV["VAGRANT_NO_PARALLEL"] = "yes"

NET = "192.168.56"
QUEUE = "#{NET}.10"
NODES = { "node1" => "#{NET}.11", "node2" => "#{NET}.12", "node3" => "#{NET}.13" }.freeze
FIRST, LAST = NODES.keys.first, NODES.keys.last

# Secrets pass between the machines through this host directory. git ignores it, and it is not synced to the machines.
SECRETS = File.join(__dir__, ".vagrant", "narwhal")
TOKEN = File.join(SECRETS, "join-token")
PASSWORD = File.join(SECRETS, "amqp-password")
FileUtils.mkdir_p(SECRETS, mode: 0o700)
# The token is empty until the first node has started. Vagrant requires an uploaded file to exist before it runs.
[[TOKEN, ""], [PASSWORD, SecureRandom.hex(16)]].each do |file, text|
  File.write(file, text, perm: 0o600) unless File.exist?(file)
end
AMQP = "amqp://narwhal:#{File.read(PASSWORD).strip}@#{QUEUE}:5672/".freeze

class NoBinary < Vagrant::Errors::VagrantError
  error_message("go build failed; the machines need bin/linux/narwhal")
end

PROVISION = '/vagrant/scripts/provision.sh "$@"'

# arguments returns the arguments of provision.sh for a node.
def arguments(name, ip)
  args = ["--binary", "/vagrant/bin/linux/narwhal", "--name", name, "--address", ip, "--amqp", AMQP]
  name == FIRST ? args : args + ["--join", NODES[FIRST], "--token-file", "/tmp/narwhal-join-token"]
end

# as_root runs a command on the machine and returns its output.
def as_root(machine, command)
  out = +""
  machine.communicate.sudo(command) { |stream, text| out << text if stream == :stdout }
  out
end

Vagrant.configure("2") do |config|
  config.vm.box = "debian/bookworm64"
  config.vm.synced_folder ".", "/vagrant", type: "rsync", rsync__exclude: [".git/", ".vagrant/"]
  %w[virtualbox libvirt].each do |provider|
    config.vm.provider(provider) do |machine|
      machine.cpus = 2
      machine.memory = 1024
    end
  end

  config.trigger.before :up do |trigger|
    trigger.name = "build narwhal for Linux"
    trigger.ruby do |_env, _machine|
      built = system({ "GOOS" => "linux", "CGO_ENABLED" => "0" }, "go", "build", "-o", "bin/linux/narwhal", "./cmd/narwhal",
                     chdir: __dir__)
      raise NoBinary unless built
    end
  end

  config.vm.define "queue" do |queue|
    queue.vm.hostname = "queue"
    queue.vm.network "private_network", ip: QUEUE
    queue.vm.provision "shell", inline: PROVISION, args: ["--broker", "--amqp", AMQP]
  end

  NODES.each do |name, ip|
    config.vm.define name do |node|
      node.vm.hostname = name
      node.vm.network "private_network", ip: ip
      node.vm.provision "file", source: TOKEN, destination: "/tmp/narwhal-join-token" unless name == FIRST
      node.vm.provision "shell", inline: PROVISION, args: arguments(name, ip)

      if name == FIRST
        node.trigger.after :up, :provision do |trigger|
          trigger.name = "keep the join token for the others"
          trigger.ruby { |_env, machine| File.write(TOKEN, as_root(machine, "cat /var/lib/narwhal/join-token")) }
        end
      elsif name == LAST
        node.trigger.after :up do |trigger|
          trigger.name = "show the cluster"
          trigger.ruby do |_env, machine|
            machine.ui.info(as_root(machine, "NARWHAL_DATA_DIR=/var/lib/narwhal narwhal status"))
            machine.ui.success("narwhal: #{NODES.map { |_, address| "http://#{address}:9797/" }.join(" ")}")
            machine.ui.success("sign in with what this prints: vagrant ssh #{name} -c 'sudo cat /var/lib/narwhal/api-token'")
          end
        end
      end
    end
  end
end
