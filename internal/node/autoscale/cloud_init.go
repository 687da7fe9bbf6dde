package autoscale

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/fsm"
)

// The files on a machine.
const (
	tokenPath   = "/etc/narwhal-worker-token"
	commandPath = "/etc/narwhal-worker.sh"
	unitName    = "narwhal-pool-worker.service"
)

// workerUnit does not restart a worker that has finished, or that exits with 78 because a restart cannot help.
const workerUnit = `[Unit]
Description=narwhal worker
Wants=network-online.target
After=network-online.target docker.service
StartLimitIntervalSec=0

[Service]
ExecStart=/bin/sh ` + commandPath + `
Restart=on-failure
RestartSec=2
RestartPreventExitStatus=78
KillMode=mixed
Delegate=yes
TasksMax=infinity
LimitNOFILE=65536
OOMScoreAdjust=-900

[Install]
WantedBy=multi-user.target
`

// workerCommand returns the shell command that starts the worker of a machine. It offers exactly the pool's size, because
// the demand is computed with that.
func workerCommand(p *Pool, defaultURL string, nodeURLs []string) string {
	join := []string{cmp.Or(p.URL, defaultURL)}
	for _, url := range nodeURLs {
		if url != join[0] {
			join = append(join, url)
		}
	}

	words := []string{
		"narwhal", "worker", "--join", strings.Join(join, ","), "--token-file", tokenPath, "--executor", p.Executor,
		"--cpu", strconv.FormatInt(p.Size.CPU, 10) + "m", "--memory", strconv.FormatInt(p.Size.Memory, 10),
	}
	if p.Size.Disk > 0 {
		words = append(words, "--disk", strconv.FormatInt(p.Size.Disk, 10))
	}
	if p.Ephemeral {
		words = append(words, "--ephemeral")
	}
	for _, entry := range p.Allow {
		words = append(words, "--allow", entry)
	}
	words = append(words, p.WorkerFlags...)
	for i, word := range words {
		words[i] = fsm.ShellQuote(word)
	}
	return strings.Join(words, " ")
}

type cloudConfig struct {
	WriteFiles []cloudFile `yaml:"write_files"`
	RunCmd     [][]string  `yaml:"runcmd"`
}

type cloudFile struct {
	Path        string `yaml:"path"`
	Permissions string `yaml:"permissions"`
	Content     string `yaml:"content"`
}

// retryScript runs its argument until that succeeds. At the first boot, automatic updates can hold the locks of apt, and
// the network may not be ready. The pool destroys the machine after its join timeout.
const retryScript = `until sh -ec "$1"; do echo "narwhal: setup failed; retrying in 10 s" >&2; sleep 10; done`

// cloudInit returns the user data that runs the pool's setup script, and then starts the worker as a systemd service.
func cloudInit(p *Pool, command, token string) ([]byte, error) {
	script := p.Setup + "\nsystemctl daemon-reload\nsystemctl enable --now --no-block " + unitName + "\n"
	data, err := yaml.Marshal(cloudConfig{
		WriteFiles: []cloudFile{
			{tokenPath, "0600", token + "\n"},
			{commandPath, "0600", "exec " + command + "\n"},
			{"/etc/systemd/system/" + unitName, "0644", workerUnit},
		},
		RunCmd: [][]string{{"sh", "-c", retryScript, "setup", strings.TrimLeft(script, "\n")}},
	})
	if err != nil {
		return nil, fmt.Errorf("encode the cloud-init file: %w", err)
	}
	return append([]byte("#cloud-config\n"), data...), nil
}
