package workflow

import "testing"

func TestEngineCommand(t *testing.T) {
	for script, want := range map[string]string{
		"make\ndocker compose up":                            "docker compose",
		`cd "$APP" && DOCKER_BUILDKIT=1 docker build .`:      "docker build",
		"id=$(docker create app)":                            "docker create",
		`id="$(docker create app)"`:                          "docker create",
		"if ! sudo docker image pull app; then exit 1; fi":   "docker image",
		"docker login -u a\ndocker-compose -f a.yml up":      "docker-compose -f",
		"docker buildx imagetools create a\ndocker manifest": "",
		`echo "now; docker run app" 'or; docker run b'`:      "",
		"make # then docker run app":                         "",
		"echo docker run; command -v docker":                 "",
	} {
		if got := EngineCommand(script); got != want {
			t.Errorf("EngineCommand(%q) = %q, want %q", script, got, want)
		}
	}
}
