package web

import (
	"io/fs"
	"regexp"
	"testing"
)

// TestTemplateNamesAreUnique checks the rule of parsePage. A second definition would replace the first in every page.
func TestTemplateNamesAreUnique(t *testing.T) {
	definition := regexp.MustCompile(`\{\{-? *(?:define|block) +"([^"]+)"`)
	definedIn := make(map[string]string)
	err := fs.WalkDir(pageFiles, "pages", func(file string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := pageFiles.ReadFile(file)
		for _, match := range definition.FindAllStringSubmatch(string(text), -1) {
			name := match[1]
			if other := definedIn[name]; other != "" && name != "content" && name != "scripts" {
				t.Errorf("%s and %s both define %q", other, file, name)
			}
			definedIn[name] = file
		}
		return err
	})
	if err != nil || len(definedIn) == 0 {
		t.Fatalf("found %d templates: %v", len(definedIn), err)
	}
}
