package supervise_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/job/credential"
)

// The steps print only the end of a token, so that it is not masked.
const loginSteps = `
env: {REGISTRY: ghcr.io, TOKEN: "${{ secrets.GITHUB_TOKEN }}", DOCKER_CONFIG: config}
steps:
  - uses: docker/login-action@v3
    with: {registry: "${{ env.REGISTRY }}", username: ann, password: "${{ secrets.GITHUB_TOKEN }}"}
  - run: &show echo "= $(cut -d'"' -f8 config/config.json | base64 -d | cut -d- -f2)"; rm config/config.json
  - uses: docker/login-action@v3
    with: {registry-auth: "[{registry: ghcr.io, username: ann, password: ${{ github.token }} }]"}
  - run: *show
  - uses: docker/login-action@v3
    with: {registry: ghcr.io.example, username: ann, password: "${{ github.token }}"}
  - run: *show
  - uses: docker/login-action@v3
    with: {registry: ghcr.io, username: ann, password: its-own}
  - run: *show
  - run: |
      tool() { echo "= $(cut -d- -f2)"; }
      echo "${{ github.token }}" | tool login ghcr.io -u ann && echo $TOKEN | tool release
      echo "${TOKEN}" |
        tool registry login \
          "https://$REGISTRY/acme"
      echo $TOKEN | tool login other.example
      echo "= $(env | grep -c ghp_)"
    env: {ALL: "${{ toJSON(secrets) }} ${{ toJSON(github) }}"}
  - run: echo "= ${NODE_AUTH_TOKEN#*-}"
    env: {NODE_AUTH_TOKEN: "${{ github.token }}"}`

func TestPersonalTokenReachesOnlyLogins(t *testing.T) {
	for name, ofNPM := range map[string]string{credential.PackagesToken: "person", credential.RegistryPassword: "app"} {
		j := newWorkflowJob(t, loginSteps)
		j.task.SecretValues = map[string]string{name: "ghp_token-person"}
		j.runWithForgeTokens(slices.Repeat([]string{"ghs_token-app"}, 20)...)

		j.expectPrinted("person", "person", "app", "own", "person", "app", "person", "app", "0", ofNPM)
		if strings.Contains(j.wholeLog(), "ghp_token") {
			t.Errorf("the log has the token:\n%s", j.wholeLog())
		}
	}
}

func TestLoginWithTheAppsTokenWarns(t *testing.T) {
	j := newWorkflowJob(t, "\nsteps: [{run: 'true login ghcr.io -p ${{ github.token }}'}]")
	j.runWithForgeTokens(forgeTokens...)
	j.expectLogged("narwhal registry set ghcr.io")
}

func TestLoginCommandWithCommentsAndOwnVariables(t *testing.T) {
	j := newWorkflowJob(t, `
env: {TOKEN: "${{ github.token }}"}
steps:
  - run: |
      tool() { echo "= $(cut -d- -f2)"; }
      echo $TOKEN | tool login other.example # not ghcr.io
      echo $TOKEN | tool release # after the login to ghcr.io
      host="ghcr.io"; export password=$TOKEN
      echo "$password" | tool login "$host" # a comment
      echo "$password" | tool release
      either=other.example
      if false; then either=ghcr.io; fi
      echo $TOKEN | tool login $either`)
	j.task.SecretValues = map[string]string{credential.PackagesToken: "ghp_token-person"}
	j.runWithForgeTokens(slices.Repeat([]string{"ghs_token-app"}, 20)...)

	j.expectPrinted("app", "app", "person", "app", "app")
}

// loginClient stands for docker, and prints the end of the password that it gets.
const loginClient = `#!/bin/sh
for word; do
	case $previous in -p | --password) password=$word ;; esac
	case $word in --password-stdin) password=$(cat) ;; --password=* | -p?*) password=$word ;; esac
	previous=$word
done
echo "= $1 $# ${password##*-}"; exit "${CODE:-0}"`

// newLoginJob returns a job with a stored token for the registry, whose PATH has loginClient.
func newLoginJob(t *testing.T, keys string) workflowJob {
	j, bin := newWorkflowJob(t, keys), t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "docker"), []byte(loginClient), 0o755); err != nil {
		t.Fatal(err)
	}

	j.task.Env = []string{"PATH=" + bin + ":/usr/bin:/bin"}
	j.task.SecretValues = map[string]string{credential.RegistryPassword: "ghp_token-person"}
	return j
}

func TestLoginInScriptFile(t *testing.T) {
	j := newLoginJob(t, `
steps:
  - run: sh login.sh
    env: {TOKEN: "${{ github.token }}"}
  - run: echo "= $(command -v docker | grep -c _login) $(find $RUNNER_TEMP -name tokens | grep -c .)"`)
	j.task.Workflow.Docker.NoEngine = "none" // this adds another script before docker
	j.addFiles(j.task.Dir, "login.sh", `
		printenv TOKEN | docker login ghcr.io -u ann --password-stdin
		docker login -u 'a b' -p "$TOKEN" https://GHCR.io/acme
		docker login --password="$TOKEN" ghcr.io
		printenv TOKEN | docker login --password-stdin ghcr.io.example
		printenv TOKEN | docker login -u ghcr.io --password-stdin other.example
		docker login -p="$TOKEN" ghcr.io
		docker login -p"$TOKEN" ghcr.io --authfile auth.json
		docker login --insecure ghcr.io --cert-dir certs -p "$TOKEN"
		docker login --insecure other.example --cert-dir ghcr.io -p "$TOKEN"
		echo its-own | CODE=3 docker login --password-stdin ghcr.io || echo "= code $?"
		docker run -p "$TOKEN" ghcr.io/acme/tool login`)
	j.runWithForgeTokens(slices.Repeat([]string{"ghs_token-app"}, 20)...)

	j.expectPrinted("login 5 person", "login 6 person", "login 3 person", "login 3 app", "login 5 app",
		"login 3 person", "login 5 person", "login 7 person", "login 7 app",
		"login 3 own", "code 3", "run 5 app", "0 0")
}

// Tools such as CMake store the path of a program in one step, and run it in another.
func TestPathOfARegistryClientOutlastsItsStep(t *testing.T) {
	j := newLoginJob(t, `
steps:
  - run: echo "CLIENT=$(command -v docker)" >>"$GITHUB_ENV"
    env: {TOKEN: "${{ github.token }}"}
  - run: $CLIENT login ghcr.io -p its-own
  - run: timeout 10 env PATH=${CLIENT%/*} docker version || echo "= code $?"`)
	j.runWithForgeTokens(slices.Repeat([]string{"ghs_token-app"}, 20)...)

	j.expectPrinted("login 4 own", "code 127")
}

// A container has neither the wrapper's directory nor the client behind it.
func TestMountOfARegistryClientGetsTheRealOne(t *testing.T) {
	j := newLoginJob(t, `
steps:
  - run: docker run -p "$(command -v docker):/usr/bin/docker" | grep -v _login | sed 's, [^ ]*/docker:, real:,'
    env: {TOKEN: "${{ github.token }}"}`)
	j.runWithForgeTokens(slices.Repeat([]string{"ghs_token-app"}, 20)...)

	j.expectPrinted("run 3 real:/usr/bin/docker")
}

func TestLoginWithoutTheAppsToken(t *testing.T) {
	j := newLoginJob(t, "\nsteps: [{run: 'echo \"${{ github.token }}\" | docker login ghcr.io --password-stdin'}]")
	j.run(t.Context())
	j.expectPrinted("login 3 person")
}

func TestAdviceForPackagesEndsWithAStoredToken(t *testing.T) {
	for name, wantAdvice := range map[string]bool{"OTHER": true, credential.RegistryPassword: false} {
		j := newWorkflowJob(t, "\nsteps: [{run: 'true'}]")
		j.task.Credentials = &credential.Spec{Permissions: credential.Permissions{credential.PackagesScope: credential.Read}}
		j.task.SecretValues = map[string]string{name: "ghp_token-person"}
		j.runWithForgeTokens(forgeTokens...)

		if log := j.wholeLog(); strings.Contains(log, "narwhal registry set") != wantAdvice {
			t.Errorf("with the secret %s, the log is:\n%s", name, log)
		}
	}
}
