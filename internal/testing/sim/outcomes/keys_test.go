package outcomes

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// otherKeys lists the keys that the generator does not write, by the reason. SECTION.KEY names a key of one section of
// the schema, and a name without a dot a job setting.
var otherKeys = map[string]string{
	"it only affects the exit of a job, which is an input of the model": `
		image secrets timeout clone services cache artifacts shell user workdir entrypoint pull docker privileged volumes
		devices gpus need.artifacts step.commands step.build step.settings step.dependencies step.needs step.image
		step.env step.secrets step.timeout step.retry step.allow_failure step.checkpoint step.shell step.user
		step.workdir step.entrypoint step.pull step.docker step.privileged step.volumes step.devices step.gpus
		clone.depth clone.submodules clone.lfs clone.merge clone.skip
		service.name service.image service.env service.command service.ready service.user service.workdir
		service.entrypoint service.pull service.docker service.privileged service.volumes service.devices service.gpus
		ready.port ready.command ready.timeout cache.key cache.paths cache.restore_keys cache.policy
		artifacts.name artifacts.paths artifacts.exclude artifacts.when artifacts.expire_in artifacts.reports reports.junit
		reports.coverage service.ports
		build.context build.file build.target build.args build.secrets build.labels build.platforms build.cache build.tags
		permissions id_tokens vault id_token.aud id_token.expire_in vault.role vault.secrets
		build_cache build.push from_secret.from_secret step.uses step.with step.run step.id job.outputs`,
	"it only affects where or at what time a job starts": `
		labels resources priority resources.cpu resources.memory resources.disk retry.backoff schedule.timezone`,
	"it is only displayed": `top.name step.name environment.url input.description`,
	"it is another way to write a key that the generator has": `
		top.steps top.retry top.on_node_loss top.reuse include.repo include.ref include.inputs`,
	"it only limits the values of an input": `input.type input.required input.options`,
}

// sectionOf maps a key to the section of the schema that describes its value.
var sectionOf = map[string]string{
	"steps": "step", "needs": "need", "when": "when", "retry": "retry", "concurrency": "concurrency", "matrix": "matrix",
	"environment": "environment", "trigger": "trigger", "generate": "generate", "reuse": "reuse", "schedule": "schedule",
	"include": "include",
}

// TestGeneratorHasEveryKey fails if narwhal.yml has a key that is neither generated nor in otherKeys.
func TestGeneratorHasEveryKey(t *testing.T) {
	generated := generatedKeys(t)
	var listed []string
	for _, keys := range otherKeys {
		listed = append(listed, strings.Fields(keys)...)
	}
	for _, key := range schemaKeys(t) {
		section, name, _ := strings.Cut(key, ".")
		isListed := slices.Contains(listed, key) || (section == "top" || section == "job") && slices.Contains(listed, name)
		switch {
		case !generated[key] && !isListed:
			t.Errorf("the generator lacks %s: add it to the generator and the model or, if it affects no outcome, to otherKeys", key)
		case generated[key] && isListed:
			t.Errorf("the generator has %s: remove it from otherKeys", key)
		}
	}
}

func schemaKeys(t *testing.T) (keys []string) {
	data, err := os.ReadFile("../../../../docs/narwhal.schema.json")
	if err != nil {
		t.Fatal(err)
	}
	var schema struct {
		Sections map[string]struct{ Properties map[string]json.RawMessage } `json:"$defs"`
	}
	if err := json.Unmarshal(data, &schema); err != nil {
		t.Fatal(err)
	}
	for name, section := range schema.Sections {
		for key := range section.Properties {
			keys = append(keys, name+"."+key)
		}
	}
	if !slices.Contains(keys, "top.jobs") {
		t.Fatalf("the schema has an unknown form: its keys are %v", keys)
	}
	return keys
}

// generatedKeys returns the keys in the files of the first seeds.
func generatedKeys(t *testing.T) map[string]bool {
	keys := make(map[string]bool)
	for seed := range uint64(300) {
		for _, text := range pipelineFiles(newGenerator(seed).pipelines(6, true), variant{}) {
			var file yaml.Node
			if err := yaml.Unmarshal([]byte(text), &file); err != nil {
				t.Fatal(err)
			}
			collectKeys(keys, "top", &file)
		}
	}
	return keys
}

func collectKeys(keys map[string]bool, section string, n *yaml.Node) {
	for i, child := range n.Content {
		if n.Kind != yaml.MappingNode {
			collectKeys(keys, section, child)
			continue
		}
		if i%2 == 0 {
			continue
		}
		key := n.Content[i-1].Value
		keys[section+"."+key] = true
		if named := map[string]string{"jobs": "job", "inputs": "input"}[key]; section == "top" && named != "" {
			for k := 1; k < len(child.Content); k += 2 {
				collectKeys(keys, named, child.Content[k])
			}
		} else if sectionOf[key] != "" {
			collectKeys(keys, sectionOf[key], child)
		}
	}
}
