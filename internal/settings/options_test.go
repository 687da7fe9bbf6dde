package settings

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

// TestEverySettingHasAForm checks that the catalog describes each form, and that Parse accepts what the form offers.
func TestEverySettingHasAForm(t *testing.T) {
	labels := make(map[string]bool)
	for _, d := range Catalog() {
		if d.Label == "" || labels[d.Label] || (d.Section == "") != (d.Scope == RepoOnly) {
			t.Errorf("%s has the label %q and the section %q; want its own label, and a section unless it is RepoOnly",
				d.Name, d.Label, d.Section)
		}
		labels[d.Label] = true
		if (d.Kind == KindNumber || d.Kind == KindDuration) && d.Units == nil {
			t.Errorf("%s has no units", d.Name)
		}
		for _, value := range offeredValues(d) {
			if _, err := d.Parse(value); err != nil {
				t.Errorf("the form offers %q: %v", value, err)
			}
		}
	}
}

func offeredValues(d Definition) []string {
	values := optionValues(d.Options)
	for _, o := range d.Options {
		for _, limit := range d.Limits {
			values = append(values, o.Value+limit.Value)
		}
	}
	for _, unit := range d.Units {
		values = append(values, "64"+unit.Value)
	}
	if value := cmp.Or(d.None, d.Example); value != "" && d.Kind != KindFile {
		values = append(values, value)
	}
	return values
}

func TestEveryCapabilityIsOffered(t *testing.T) {
	for _, c := range pipeline.AllCapabilities() {
		if !slices.Contains(optionValues(capabilityOptions), fmt.Sprint(c)) {
			t.Errorf("capabilityOptions lacks %s", c)
		}
	}
}
