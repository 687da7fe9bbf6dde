package executor_test

import (
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/registrytest"
)

// pullFunctions defines shell functions. "refused TEXT COMMAND" requires that the command fails and prints the text.
const pullFunctions = `build() { printf 'FROM %s\nRUN echo built >/built\n' "$1" | docker build -q -t app -; }
	refused() { text=$1; shift; ! "$@" >output 2>&1 && grep -q -e "$text" output || { echo "$*:"; cat output; exit 1; }; }
	`

func TestPrivateEnginePullsThroughTheCache(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "engine")
	registry := registrytest.NewDistribution(t)
	h := newDocker(t, withEngines, func(c *executor.DockerConfig) {
		c.Dir = mountableDir(t)
		c.Builder.InsecureRegistries = []string{registry.Plain}
		c.Builder.RootsFile = registry.CAFile // the job's own programs do not trust it
		c.Builder.RegistryMirrors = []string{
			"mirrored.invalid=" + registry.Plain, registry.Secure + "=" + registry.Secure, registry.Token + "=" + registry.Token,
		}
	})

	// run returns the number of bytes that the registry has sent to the job.
	run := func(logins map[string]executor.Credentials, script, output string) int64 {
		t.Helper()
		task := h.engineTask(t, pullFunctions+script)
		task.Registries = logins
		task.Work.Spec.Env = map[string]string{
			"SECURE": registry.Secure, "TOKEN": registry.Token, "PLAIN": registry.Plain,
			"NAME": registrytest.User, "PASSWORD": registrytest.Password,
		}

		registry.TakeSent()
		wantPassed(t, task, h.run(t, task), output)
		return registry.TakeSent()
	}

	first := run(nil, `for host in $SECURE $TOKEN $PLAIN; do
			echo $PASSWORD | docker login --username $NAME --password-stdin $host >/dev/null 2>&1
			build $host/base:1 >/dev/null
			docker run -q --rm $host/base:1 echo pulled
			docker tag app $host/app:${host#*:}; docker push -q $host/app:${host#*:} >/dev/null
			docker system prune --all --force >/dev/null
		done`, "pulled\npulled\npulled\n")

	// The cache now has the private image.
	run(nil, `for image in $SECURE/base:1 $TOKEN/base:1 $PLAIN/base:1 mirrored.invalid/base:1; do
			refused 'credentials\|Unauthorized' docker pull $image
			refused 'credentials\|Unauthorized' build $image
		done
		refused '--pull never' docker pull other.invalid/base:1
		refused '--pull never' build other.invalid/base:1`, "")

	login := executor.Credentials{Username: registrytest.User, Password: registrytest.Password}
	stored := map[string]executor.Credentials{registry.Secure: login, registry.Plain: login}
	second := run(stored, `docker run -q --rm mirrored.invalid/base:1 echo pulled
		docker rmi mirrored.invalid/base:1 >/dev/null
		build $SECURE/base:1 >/dev/null; docker run --rm app cat /built
		refused '--pull never' build mirrored.invalid/missing:1
		docker tag app $SECURE/other:1; refused 'auth' docker push $SECURE/other:1`, "pulled\nbuilt\n")
	if first < 500<<10 || second > 50<<10 {
		t.Errorf("the first job downloaded %d bytes, and the second %d", first, second)
	}
}
