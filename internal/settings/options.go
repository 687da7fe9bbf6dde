package settings

import (
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// Option is a value or a part of a value, with the text that forms show for it.
type Option struct{ Value, Label string }

var (
	protocolOptions = []Option{
		{"https", "HTTPS"}, {"ssh", "SSH"}, {"http", "HTTP"}, {"git", "git://"}, {"file", "Local paths"},
	}
	buildCacheOptions = []Option{
		{"go", "Go"}, {"ccache", "ccache"}, {"sccache", "sccache"}, {"gradle", "Gradle"}, {"bazel", "Bazel"},
		{"turbo", "Turborepo"},
	}
	capabilityOptions = []Option{
		{string(pipeline.CapImageBuild), "Image builds"},
		{string(pipeline.CapEngine), "Private Docker engine"},
		{string(pipeline.CapDocker), "Docker socket"},
		{string(pipeline.CapPrivileged), "Privileged mode"},
		{string(pipeline.CapVolumes), "Host volumes"},
		{string(pipeline.CapDevices), "Devices"},
		{string(pipeline.CapGPUs), "GPUs"},
	}
	capabilityLimits = []Option{{":" + fsm.ProtectedRefs, "protected refs only"}, {"", "all refs"}}

	durationUnits = []Option{{"s", "seconds"}, {"m", "minutes"}, {"h", "hours"}, {"d", "days"}}
	cpuUnits      = []Option{{"", "CPUs"}, {"m", "millicores"}}
	memoryUnits   = []Option{{"Mi", "MiB"}, {"Gi", "GiB"}}
)

// countOf returns the Units of a number that has no suffix.
func countOf(noun string) []Option { return []Option{{"", noun}} }

func optionValues(options []Option) (values []string) {
	for _, o := range options {
		values = append(values, o.Value)
	}
	return values
}

// Choices returns the values of a KindChoice, from the strictest to the most permissive. It is nil for other kinds.
func (d Definition) Choices() []string {
	if d.Kind != KindChoice {
		return nil
	}
	return optionValues(d.Options)
}
