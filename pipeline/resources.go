package pipeline

import (
	"fmt"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/lib/display"
)

// auto is the value that lets the cluster choose a job's CPU or memory from its earlier runs.
const auto = "auto"

// resources reads one "resources" value into job. The defaults are the values of an automatic job's first run.
func (r *reader) resources(job *Job, n *yaml.Node, defaults Resources) {
	if n.Kind == yaml.ScalarNode && n.Tag != "!!null" {
		if s, ok := r.scalar(n, "resources", "auto or a map"); ok && s != auto {
			r.errorf(n, "resources: %s: expected auto, or a map such as {cpu: 2, memory: 4Gi}", quote(s))
		}
		job.Resources.CPU, job.Resources.Memory = defaults.CPU, defaults.Memory
		job.CPUBurst, job.AutoCPU, job.AutoMemory = true, true, true
		return
	}
	all, _ := r.fields(n, "resources", resourcesSection)
	for _, e := range all {
		switch e.key {
		case "cpu":
			setParsed(r, &job.Resources.CPU, e, "resources.cpu", "a number", orAuto(ParseCPU, defaults.CPU, &job.AutoCPU))
			job.CPUBurst = job.AutoCPU
		case "memory":
			parse := orAuto(parseMemory, defaults.Memory, &job.AutoMemory)
			setParsed(r, &job.Resources.Memory, e, "resources.memory", "a size", parse)
		case "disk":
			setParsed(r, &job.Resources.Disk, e, "resources.disk", "a size", ParseSize)
		}
	}
}

// orAuto returns a parser that also accepts "auto", for which it returns initial. It sets isAuto on every call.
func orAuto(parse func(string) (int64, error), initial int64, isAuto *bool) func(string) (int64, error) {
	return func(s string) (int64, error) {
		if *isAuto = s == auto; *isAuto {
			return initial, nil
		}
		return parse(s)
	}
}

// describeResources is like Resources.String, but marks automatic values and a CPU limit.
func (j *Job) describeResources() string {
	cpu, memory := fmt.Sprintf("%dm", j.Resources.CPU), display.Quantity(j.Resources.Memory)
	if j.AutoCPU {
		cpu = auto
	} else if !j.CPUBurst {
		cpu += " (limit)"
	}
	if j.AutoMemory {
		memory = auto
	}
	s := fmt.Sprintf("cpu %s, memory %s", cpu, memory)
	if j.Resources.Disk > 0 {
		s += ", disk " + display.Quantity(j.Resources.Disk)
	}
	return s
}

// expandAuto rewrites "resources: auto" as the equivalent map, so that it can be merged key by key.
func expandAuto(n *yaml.Node) *yaml.Node {
	if n.Kind != yaml.ScalarNode || n.Value != auto {
		return n
	}
	cpu, memory := *n, *n
	cpu.Value, memory.Value = "cpu", "memory"
	return mapNode(n, []entry{{cpu.Value, &cpu, n}, {memory.Value, &memory, n}})
}
