package woodpecker

import (
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// workflowDir is the directory in which each file is a workflow.
const workflowDir = ".woodpecker"

// load returns the documents of files, and those of the repository's workflows that they depend on.
func (c *converter) load(files []source.File) ([]*source.Node, error) {
	var all []*source.Node
	files = slices.Clone(files)
	for i := 0; i < len(files); i++ {
		masked, err := c.substitutions.mask(files[i])
		if err != nil {
			return nil, err
		}
		docs, err := source.Parse(masked)
		if err != nil {
			return nil, err
		}
		for _, doc := range docs {
			all = append(all, mergeLists(doc))
			if path.Base(path.Dir(files[i].Name)) == workflowDir {
				files = c.addDependencies(files, doc)
			}
		}
	}
	return all, nil
}

// addDependencies appends the files of the workflows that doc depends on. linkDependencies reports a missing one.
func (c *converter) addDependencies(files []source.File, doc *source.Node) []source.File {
	for _, item := range doc.Get("depends_on").Flat() {
		name := item.Text() + item.Get("name").Text()
		isLoaded := func(f source.File) bool { return workflowName(f.Name) == workflowName(name+".yml") }
		if slices.ContainsFunc(files, isLoaded) {
			continue
		}
		for _, base := range []string{name + ".yml", name + ".yaml", "." + name + ".yml", "." + name + ".yaml"} {
			if file, err := source.Open(c.repo, workflowDir+"/"+base); err == nil {
				files = append(files, file)
				c.pipeline.Note(item.Pos, "the dependency "+draft.Quote(file.Name)+" is imported too")
				break
			}
		}
	}
	return files
}

// workflowName returns the name of the workflow in a file.
func workflowName(file string) string {
	return strings.TrimPrefix(strings.TrimSuffix(path.Base(file), path.Ext(file)), ".")
}

// mergeLists replaces each list item of the form "<<: LIST" with the items of that list, as Woodpecker does.
func mergeLists(n *source.Node) *source.Node {
	var items []*source.Node
	for _, item := range n.Items {
		if merged := mergeLists(item).Get("<<"); n.Kind == source.List && merged != nil && len(item.Items) == 1 {
			items = append(items, merged.Flat()...)
		} else {
			items = append(items, item)
		}
	}
	n.Items = items
	return n
}
