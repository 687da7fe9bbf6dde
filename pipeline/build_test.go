package pipeline

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	docker "github.com/distribution/reference"
)

func TestBuildStep(t *testing.T) {
	for text, want := range map[string]ImageBuild{
		`.`:                   {Context: ".", File: "Dockerfile"},
		`{}`:                  {Context: ".", File: "Dockerfile"},
		`./web/`:              {Context: "web", File: "web/Dockerfile"},
		`{secrets: [B, A]}`:   {Context: ".", File: "Dockerfile", Secrets: map[string]string{"A": "A", "B": "B"}},
		`{secrets: {npm: A}}`: {Context: ".", File: "Dockerfile", Secrets: map[string]string{"npm": "A"}},
		`{context: web, file: ci/web.docker, target: prod, args: {V: 1.10}, labels: {a.b/c: "${NARWHAL_BRANCH}"},
		  platforms: "linux/amd64, linux/arm/v7", cache: false, tags: api, push: true}`: {
			Context: "web", File: "ci/web.docker", Target: "prod", Args: map[string]string{"V": "1.10"},
			Labels: map[string]string{"a.b/c": "main"}, Platforms: []string{"linux/amd64", "linux/arm/v7"},
			NoCache: true, Tags: []string{"api:latest"}, Push: true,
		},
	} {
		job := mustPlan(t, "shell: bash\nsteps: [{build: "+text+"}]", sampleFacts).Jobs[0]
		if got := job.Steps[0].Build; !reflect.DeepEqual(*got, want) {
			t.Errorf("%s:\n got %+v\nwant %+v", text, *got, want)
		}
		if got := job.SecretNames(); len(got) != len(want.Secrets) {
			t.Errorf("%s: the job's secrets are %q", text, got)
		}
	}
}

func TestBuildStepErrors(t *testing.T) {
	for step, want := range map[string]string{
		`build: `:                                "expected a map",
		`build: ../x`:                            "not in the workspace",
		`build: {file: /etc/passwd}`:             "not in the workspace",
		`build: "https://example.com/x.git"`:     "not in the workspace",
		`build: {target: --help}`:                "not the name of a stage",
		`build: {args: {"A=B": c}}`:              "invalid name",
		`build: {secrets: {"a,src=/x": A}}`:      "invalid ID",
		`build: {secrets: {a: registry/x}}`:      "invalid name",
		`build: {platforms: [arm64]}`:            "expected a platform",
		`build: {platforms: [windows/amd64]}`:    "expected a platform",
		`build: {push: true}`:                    `needs "tags"`,
		`build: {tags: [Api]}`:                   "not a valid image name",
		`build: {tags: ["api:"]}`:                "not a valid image name",
		`build: {tags: ["api:a/b"]}`:             "not a valid image name",
		`build: {tags: ["api@sha256:00"]}`:       "has a digest",
		`build: {dockerfile: x}`:                 "unknown key",
		`build: ., command: make`:                `"command" is not allowed with "build"`,
		`build: ., image: alpine`:                `"image" is not allowed with "build"`,
		`build: ., secrets: [A]`:                 `move "secrets" into "build"`,
		`build: {args: {A: "${NARWHAL_COMIT}"}}`: "unknown variable",
	} {
		if _, err := Read("narwhal.yml", []byte("steps: [{"+step+"}]"), Options{}); err == nil ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", step, err, want)
		}
	}
}

func TestBuildTagsFromReferences(t *testing.T) {
	facts := sampleFacts
	facts.Repo, facts.Branch = "Acme/API", "fix/a:b@c"
	const tags = `["r.example:5000/${NARWHAL_REPO}:${NARWHAL_BRANCH}", "api:${NARWHAL_TAG}", "api:${NARWHAL_BRANCH}"]`
	got := mustPlan(t, "steps: [{build: {push: true, tags: "+tags+"}}]", facts).Jobs[0].Steps[0].Build.Tags
	if want := []string{"r.example:5000/acme/api:fix-a-b-c", "api:fix-a-b-c"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for _, tags := range []string{`"api:${NARWHAL_TAG}"`, `["api:${NARWHAL_TAG}"]`, `"api:${NARWHAL_TAG}-alpine"`} {
		build := "build: {push: true, tags: " + tags + "}"
		if _, err := mustRead(t, "steps: [{"+build+"}]").Plan(facts); err == nil ||
			!strings.Contains(err.Error(), "nothing to push") {
			t.Errorf("%s without a git tag: got %v", tags, err)
		}
		mustPlan(t, "steps: [{"+build+", when: {event: tag}}]", facts)
	}
}

func TestBuildTagWithEmptyReferenceIsOmitted(t *testing.T) {
	const file = `
env: {VERSION: "${NARWHAL_TAG}"}
jobs:
  image:
    matrix: {suffix: [""]}
    steps:
      - build:
          push: true
          tags:
            - api:${NARWHAL_TAG}-alpine
            - r.example:5000/api:v${VERSION}
            - api:${NARWHAL_BRANCH}-${NARWHAL_TAG}
            - api${NARWHAL_TAG}:1
            - api:2${matrix.suffix}
            - api:${NARWHAL_TAG}
`
	facts := sampleFacts
	facts.Branch = "main"
	build := mustPlan(t, file, facts).Jobs[0].Steps[0].Build
	if !slices.Equal(build.Tags, []string{"api:1", "api:2"}) {
		t.Errorf("got %q", build.Tags)
	}
	want := []string{"api:${NARWHAL_TAG}-alpine", "r.example:5000/api:v${VERSION}", "api:${NARWHAL_BRANCH}-${NARWHAL_TAG}"}
	if !slices.Equal(build.OmittedTags, want) {
		t.Errorf("omitted %q, want %q", build.OmittedTags, want)
	}
}

func TestOnlyBuildTagsMayHaveEmptySuffix(t *testing.T) {
	const file = `
env: {S: ""}
steps: [{build: {push: true, tags: ["api:1.0${S}", "api:v${S}", "api:1-${S}", "api:a-${S}-b", "api:${S}latest"]}}]
`
	build := mustPlan(t, file, sampleFacts).Jobs[0].Steps[0].Build
	if !slices.Equal(build.Tags, []string{"api:1.0", "api:latest"}) || len(build.OmittedTags) != 3 {
		t.Errorf("got %q, omitted %q", build.Tags, build.OmittedTags)
	}
}

// checkBranchAsTag checks that any branch gives a valid name, and cannot change the repository.
func checkBranchAsTag(t *testing.T, branch string) {
	t.Helper()
	const repository = "registry.example:5000/acme/api"
	if branch == "" {
		return
	}
	name, err := taggedName(repository+":"+branch, true)
	if err != nil {
		t.Fatalf("branch %q: %v", branch, err)
	}
	if ref, err := docker.ParseNormalizedNamed(name); err != nil || ref.Name() != repository {
		t.Fatalf("branch %q gives %q: %v", branch, name, err)
	}
}

func TestAnyBranchIsAValidTag(t *testing.T) {
	random, alphabet := rand.New(rand.NewPCG(1, 2)), []rune("aZ09/:@.-_ é\x00")
	for range 500 {
		branch := make([]rune, random.IntN(150))
		for i := range branch {
			branch[i] = alphabet[random.IntN(len(alphabet))]
		}
		checkBranchAsTag(t, string(branch))
	}
}

func FuzzTaggedName(f *testing.F) {
	for _, seed := range []string{"main", "feature/x", "host:5000/a:b", ".x", "a@sha256:00", ":", "\xff"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		checkBranchAsTag(t, text)
		if name, err := taggedName(text, false); err == nil {
			if again, err := taggedName(name, false); err != nil || again != name {
				t.Fatalf("%q gives %q, which gives %q: %v", text, name, again, err)
			}
		}
	})
}
