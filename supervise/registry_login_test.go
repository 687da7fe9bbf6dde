package supervise_test

import (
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
