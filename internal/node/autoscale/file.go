package autoscale

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/duration"
	"github.com/codepr/narwhal/internal/lib/textfile"
	"github.com/codepr/narwhal/internal/lib/yamldoc"
	"github.com/codepr/narwhal/pipeline"
)

const (
	maxPools    = 100
	maxParallel = 100
)

// ReadFile returns the pools of a pools file, in order. An error in the file has the form "PATH:LINE: message".
func ReadFile(path string) ([]Pool, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	root, _, syntax := yamldoc.Read(textfile.Decode(data), make(map[*yaml.Node]yamldoc.Size), `"pools:"`)
	if syntax != nil {
		return nil, fmt.Errorf("%s:%d: %s", path, syntax.Line, syntax.Message)
	}
	var pools []Pool
	err = readKeys(root, keys{"pools": func(n *yaml.Node) error {
		return eachEntry(n, func(key, value *yaml.Node) error {
			if len(pools) == maxPools {
				return fmt.Errorf("the limit is %d pools", maxPools)
			}
			p, err := readPool(key.Value, value)
			pools = append(pools, p)
			return err
		})
	}})
	var at *lineError
	if errors.As(err, &at) {
		return nil, fmt.Errorf("%s:%d: %w", path, at.line, err)
	}
	return pools, err
}

func readPool(name string, n *yaml.Node) (Pool, error) {
	p := Pool{
		PoolSpec:    fsm.PoolSpec{Name: name, Executor: "docker", Max: -1},
		JoinTimeout: 10 * time.Minute, CommandTimeout: 2 * time.Minute, Parallel: 8,
	}
	known := p.sizeKeys()
	withCommands := p.commandKeys()
	maps.Copy(known, withCommands)
	if err := readKeys(n, known); err != nil {
		return p, err
	}

	if p.BillingPeriod > 0 { // a longer wait could start another period
		p.Idle = cmp.Or(p.Idle, exitGrace)
	}
	p.Idle = cmp.Or(p.Idle, 10*time.Minute)

	p.External = p.Create == "" && p.List == "" && p.Destroy == ""
	if !p.External {
		return p, p.check()
	}
	err := eachEntry(n, func(key, _ *yaml.Node) error {
		if withCommands[key.Value] != nil {
			return fmt.Errorf("this key requires the commands create, list and destroy; without them, "+
				"the workers get their limits from the worker token named %s", name)
		}
		return nil
	})
	if err != nil {
		return p, err
	}
	return p, p.check()
}

// sizeKeys returns the keys that every pool can have.
func (p *Pool) sizeKeys() keys {
	return keys{
		"min": scalar(&p.Min, numberBetween(0, 10_000)), "max": scalar(&p.Max, numberBetween(0, 10_000)),
		"executor": scalar(&p.Executor, parseText),
		"size": func(n *yaml.Node) error {
			return readKeys(n, keys{
				"cpu": scalar(&p.Size.CPU, pipeline.ParseCPU), "memory": scalar(&p.Size.Memory, pipeline.ParseMemory),
				"disk": scalar(&p.Size.Disk, pipeline.ParseSize),
			})
		},
	}
}

// commandKeys returns the keys that an external pool cannot have.
func (p *Pool) commandKeys() keys {
	return keys{
		"labels": func(n *yaml.Node) error {
			p.Labels = make(map[string]string)
			return eachEntry(n, func(key, value *yaml.Node) (err error) {
				p.Labels[key.Value], err = textOf(value)
				return err
			})
		},
		"repos": list(&p.Repos), "trust": list(&p.Trust), "ephemeral": scalar(&p.Ephemeral, parseBool),
		"allow": func(n *yaml.Node) (err error) {
			if err = list((*[]string)(&p.Allow))(n); err == nil {
				p.Allow, err = pipeline.ParseAllowlist(p.Allow)
			}
			return err
		},
		"idle": scalar(&p.Idle, poolDuration), "join_timeout": scalar(&p.JoinTimeout, poolDuration),
		"billing_period":  scalar(&p.BillingPeriod, billingPeriod),
		"command_timeout": scalar(&p.CommandTimeout, poolDuration),
		"parallel":        scalar(&p.Parallel, numberBetween(1, maxParallel)),
		"url":             scalar(&p.URL, parseURL), "worker_flags": list(&p.WorkerFlags),
		"setup": scalar(&p.Setup, parseText), "create": scalar(&p.Create, parseText),
		"list": scalar(&p.List, parseText), "destroy": scalar(&p.Destroy, parseText),
	}
}

// check validates the rules that concern several keys.
func (p *Pool) check() error {
	switch {
	case p.Max < 0:
		return errors.New("add the key max, the largest number of machines")
	case !p.External && (p.Create == "" || p.List == "" || p.Destroy == ""):
		return errors.New("a pool requires all of the commands create, list and destroy, or none")
	case !p.External && len(p.Trust) == 0:
		return errors.New("add the key trust, with any of protected, repository and fork")
	case p.Executor == "process" && p.Allow.NeedsContainers() != "":
		return fmt.Errorf("the executor process has no containers, so it cannot allow %s", p.Allow.NeedsContainers())
	}
	return p.Validate()
}

func parseText(text string) (string, error) { return text, nil }

func parseBool(text string) (bool, error) {
	switch strings.ToLower(text) {
	case "true", "yes", "on":
		return true, nil
	case "false", "no", "off":
		return false, nil
	}
	return false, errors.New("want true or false")
}

func numberBetween(least, most int) func(string) (int, error) {
	return func(text string) (int, error) {
		n, err := strconv.Atoi(text)
		if err != nil || n < least || n > most {
			return 0, fmt.Errorf("want a whole number from %d to %d", least, most)
		}
		return n, nil
	}
}

func poolDuration(text string) (time.Duration, error) {
	d, err := duration.Parse(text)
	if err != nil || d < time.Second || d > 1000*time.Hour {
		return 0, errors.New("want a duration from 1s to 1000h, such as 90s or 10m")
	}
	return d, nil
}

// billingPeriod rejects a period whose end could pass between two rounds.
func billingPeriod(text string) (time.Duration, error) {
	d, err := poolDuration(text)
	if err != nil || d < time.Minute {
		return 0, errors.New("want a duration from 1m to 1000h, such as 1h; omit the key if the provider bills by the second")
	}
	return d, nil
}

func parseURL(text string) (string, error) {
	u, err := url.Parse(text)
	isOrigin := err == nil && u.Host != "" && strings.TrimRight(text, "/") == u.Scheme+"://"+u.Host
	if !isOrigin || u.Scheme != "http" && u.Scheme != "https" {
		return "", errors.New("want a URL without a path, such as https://ci.example.com")
	}
	return text, nil
}
