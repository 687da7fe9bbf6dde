package runson

import (
	"fmt"
	"strings"
	"testing"
)

func TestResolve(t *testing.T) {
	for _, tt := range []struct{ setting, labels, want string }{
		{"", "ubuntu-latest", "24.04 map[arch:amd64] []"},
		{"", "ubuntu-22.04-arm", "22.04 map[arch:arm64] []"},
		{"", "self-hosted Linux ARM64 GPU", "24.04 map[arch:arm64 gpu:true] [gpu]"},
		{"ubuntu-latest image=a", "self-hosted x64", "a map[arch:amd64] []"},
		{"ubuntu-* image=a label.arch= # any node\nubuntu-latest image=b", "ubuntu-latest", "a map[] []"},
		{"big,gpu-* image=a label.pool=gpu; linux label.x=y", "ubuntu-22.04 linux gpu-1", "a map[arch:amd64 pool:gpu x:y] []"},
		{"windows*,macos* skip", "self-hosted macOS", "skipped"},
		{"", "windows-2022", "foreign"},
		{"* image=a", "windows-2022", "foreign"},
		{"windows* image=wine", "windows-2022", "wine map[] []"},
	} {
		rules, err := Parse(tt.setting)
		if err != nil {
			t.Fatal(err)
		}
		m, unknown := rules.Resolve(strings.Fields(tt.labels), true)
		got := fmt.Sprint(strings.TrimPrefix(m.Image, imagePrefix), " ", m.Labels, unknown)
		if m.Skip != "" {
			got = "skipped"
		} else if m.Foreign != "" {
			got = "foreign"
		}
		if got != tt.want {
			t.Errorf("%s with %q: got %s, want %s", tt.labels, tt.setting, got, tt.want)
		}
	}
}

func TestParseRejectsInvalidRules(t *testing.T) {
	for _, text := range []string{"a", "a=skip", "a, b skip", "[ skip", "a skip cpu=1", "a image=", "a cpu=0", "a memory=x", "a label.b", "a user=me"} {
		if _, err := Parse(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

func TestParseRejectsInvalidRulesForJobsAndActions(t *testing.T) {
	for _, text := range []string{
		"a run", "job= skip", "job=a", "job=a cpu=1", "job=a fail", "job=a skip run", "uses=* run", "uses=actions/cache skip",
	} {
		if _, err := Parse(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
