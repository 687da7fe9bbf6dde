package fsm

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestImageRestriction(t *testing.T) {
	digest := "@sha256:" + strings.Repeat("a", 64)
	images, err := ParseImages([]string{"plugins/s3", "registry.example:5000/any", "tagged:1", "pinned:1" + digest})
	if err != nil {
		t.Fatal(err)
	}
	plugin := func(image, more string) string {
		return `steps: [{image: "` + image + `", settings: {a: [{from_secret: KEY}]}, ` + more + `}]`
	}
	const step = "steps: [{command: make}]\n"
	for file, want := range map[string]string{
		plugin("plugins/s3", ""):                                                         "",
		plugin("index.docker.io/plugins/s3:2", ""):                                       "",
		plugin("registry.example:5000/any:2", ""):                                        "",
		plugin("tagged:1", "privileged: true"):                                           "",
		plugin("pinned"+digest, ""):                                                      "",
		plugin("other", "when: {branch: dev}"):                                           "",
		plugin("plugins/s3-fork", ""):                                                    "uses the image",
		plugin("registry.example/plugins/s3", ""):                                        "uses the image",
		plugin("tagged", ""):                                                             "uses the image",
		plugin("tagged:1"+digest, ""):                                                    "uses the image",
		plugin("pinned:1", ""):                                                           "uses the image",
		plugin("plugins/s3", "env: {PATH: .}"):                                           `has "env"`,
		plugin("plugins/s3", "env: {A: {from_secret: B}}"):                               `has "env"`,
		plugin("plugins/s3", "entrypoint: env"):                                          `has "entrypoint"`,
		plugin("plugins/s3", "user: root"):                                               `has "user"`,
		plugin("plugins/s3", `volumes: ["/tmp:/bin"]`):                                   `has "volumes"`,
		"steps: [{image: plugins/s3, command: env, secrets: [KEY]}]":                     "is not a plugin",
		"steps: [{build: {secrets: [KEY]}}]":                                             "is not a plugin",
		step + "secrets: [KEY]":                                                          "all steps",
		step + "env: {A: {from_secret: KEY}}":                                            "all steps",
		step + "services: [{name: db, image: plugins/s3, env: {A: {from_secret: KEY}}}]": "service db",
	} {
		f, err := pipeline.Read("", []byte(file), pipeline.Options{})
		if err != nil {
			t.Fatal(err)
		}
		p, err := f.Plan(pipeline.Facts{Branch: "main"})
		if err != nil {
			t.Fatal(err)
		}
		got := (&Restriction{Images: images}).imageRefusal(&p.Jobs[0], "KEY")
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", file, got, want)
		}
	}
	for _, image := range []string{"", "plugins/*", "Plugins/S3", "a b"} {
		if _, err := ParseImages([]string{image}); err == nil {
			t.Errorf("ParseImages accepts %q", image)
		}
	}
}
