package dockerproxy

import (
	"strings"
	"testing"
)

func TestPrivateEngineChecksContainers(t *testing.T) {
	e := &Private{
		Shared: []string{"/narwhal/src", "/tmp", "/root"}, NotShared: []string{"/root/.npm"},
		Workspace: "/narwhal/src", Objects: "/data/objects", ObjectsSource: "/narwhal/objects",
	}
	const refused = "refused: "
	for host, want := range map[string]string{
		`{"Binds":["/tmp/a:/a","named:/b","/var/run/docker.sock:/s"]}`: `"Binds":["/tmp/a:/a","named:/b","/var/run/docker.sock:/s"]`,
		`{"Binds":["/narwhal/src/:/src:ro"]}`:                          `"/narwhal/objects:/data/objects:ro"`,
		`{"Mounts":[{"Type":"bind","Source":"/narwhal/src/a"}]}`:       `"/narwhal/objects:/data/objects:ro"`,
		`{"Binds":["/tmpfiles:/a"]}`:                                   refused + "cannot mount /tmpfiles,",
		`{"Binds":["/tmp/../opt:/a"]}`:                                 refused + "cannot mount /opt,",
		`{"Binds":["/root/.npm/x:/a"]}`:                                refused + "cannot mount /root/.npm/x,",
		`{"Mounts":[{"Type":"bind","Source":"/usr"}]}`:                 refused + "cannot mount /usr,",
		`{"privileged":true}`:                                          refused + "remove --privileged",
	} {
		body, err := editJSON([]byte(`{"Image":"app","HostConfig":`+host+`}`), func(o object) error {
			return e.editContainer(t.Context(), o)
		})

		got := string(body)
		want, wantError := strings.CutPrefix(want, refused)
		if err != nil {
			got = err.Error()
		}
		if (err != nil) != wantError || !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", host, got, want)
		}
	}
}

func TestRyukRunsWithoutPrivileges(t *testing.T) {
	const request = `{"Image":"testcontainers/ryuk:0.11.0","HostConfig":{"Privileged":true}}`
	body, err := editJSON([]byte(request), func(o object) error { return new(Private).editContainer(t.Context(), o) })
	if err != nil || !strings.Contains(string(body), `"Privileged":false`) {
		t.Errorf("got %s, %v", body, err)
	}
}
