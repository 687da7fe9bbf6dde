package dockerinputs

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/workflow/expr"
)

type with = map[string]string

func TestParseBuild(t *testing.T) {
	got, err := ParseBuild(expr.Strings(with{
		"context": "{{defaultContext}}:web", "file": "Prod.Dockerfile", "push": "True", "platforms": "linux/amd64, arm64",
		"tags":        "acme/api,acme/api:latest\n  localhost:5000/api:1\n",
		"labels":      "list=[\"a\",\"b\"]\nempty=\r\n\"text=two\n\"\"lines\"\"\"\nlast=a=b",
		"build-args":  "A=1,2\nFROM_ENV",
		"annotations": "a=1\nindex,manifest:b=x:y",
		"secrets":     "\"key=line 1\nline 2\n\"\nunset=", "secret-envs": "a=A,b=B", "secret-files": "c=./c",
		"cache-to": "type=local,dest=/tmp/new,mode=max", "provenance": "false", "network": "host",
	}))
	want := &Build{
		OfCommit: true, Context: "web", File: "Prod.Dockerfile", Push: true, Platforms: []string{"linux/amd64", "linux/arm64"},
		Tags:        []string{"acme/api:latest", "localhost:5000/api:1"},
		Labels:      with{"list": `["a","b"]`, "empty": "", "text": "two\n\"lines\"", "last": "a=b"},
		Args:        []string{"A=1,2", "FROM_ENV"},
		Annotations: with{"a": "1", "b": "x:y"}, IndexAnnotations: with{"b": "x:y"},
		Secrets: with{"key": "line 1\nline 2\n"}, SecretEnvs: with{"a": "A", "b": "B"}, SecretFiles: with{"c": "./c"},
		Cached: true, CacheDirs: []string{"/tmp/new"},
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v\nwant %+v", got, err, want)
	}

	got, err = ParseBuild(expr.Strings(with{"context": ".", "outputs": `type=image,"name=a/b,c/d",push-by-digest=true,push=true`}))
	if err != nil || got.OfCommit || !got.Push || !got.ByDigest || strings.Join(got.Tags, " ") != "a/b:latest c/d:latest" {
		t.Errorf("a push by digest: got %+v, %v", got, err)
	}
}

func TestNoInputIsDropped(t *testing.T) {
	for action, needEngine := range map[Action][]string{
		BuildPush: {
			"load: true", "sbom: true", "provenance: mode=max", "ssh: default", "attests: type=sbom", "network: none",
			"allow: security.insecure", "call: check", "add-hosts: a:1.2.3.4", "build-contexts: a=b", "shm-size: 2g",
			"outputs: dist", "outputs: type=docker,dest=a.tar", "outputs: type=image,compression=zstd",
			"outputs: type=image\ntype=registry", "context: https://example.com/a.git", "platforms: windows/amd64",
			"annotations: manifest-descriptor:a=b",
		},
		SetupBuildx: {"driver: remote", "driver-opts: env.A=b", "buildkitd-config: a.toml", "buildkitd-flags: --oci-worker-gc"},
		Login:       {"registry: 123456789012.dkr.ecr.eu-west-1.amazonaws.com", "ecr: true", "scope: a/b@push"},
	} {
		for _, input := range needEngine {
			name, value, _ := strings.Cut(input, ": ")
			if _, ok := errors.AsType[EngineError](action.Check(expr.Strings(with{name: value}))); !ok {
				t.Errorf("%s accepts %q without an engine", action, input)
			}
		}
	}
}

func TestMistakes(t *testing.T) {
	const secret = "BEGIN KEY"
	for _, inputs := range []with{
		{"push": "yes"}, {"tags": "Acme/API"}, {"tags": "a:"}, {"secrets": "key=a\n" + secret + "=="},
		{"tags": "a@sha256:" + strings.Repeat("0", 64)}, {"load": "true", "tags": "a b"},
	} {
		err := BuildPush.Check(expr.Strings(inputs))
		if _, needsEngine := errors.AsType[EngineError](err); err == nil || needsEngine || strings.Contains(err.Error(), secret) {
			t.Errorf("%v: got %v", inputs, err)
		}
	}
}

func TestParseLogins(t *testing.T) {
	got, err := ParseLogins(expr.Strings(with{"registry-auth": `
- {username: a, password: b}
- {registry: "https://public.ecr.aws/team", username: c, password: d, ecr: false}`}))
	want := []Credentials{{"docker.io", "a", "b", "", ""}, {"public.ecr.aws", "c", "d", "", "false"}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}
