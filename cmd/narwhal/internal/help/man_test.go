package help

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestWriteManPages(t *testing.T) {
	run := func(*cobra.Command, []string) {}
	root := &cobra.Command{Use: "tool", Version: "v1"}
	sub := &cobra.Command{
		Use: "copy FILE…", Short: "Copy", Long: "Reads\n.env files.\n\n  a  b\n  c  d", Example: `echo '\n'`, Run: run,
	}
	sub.Flags().StringP("to", "t", "out", "target `directory`")
	root.AddCommand(sub, &cobra.Command{Use: "internal", Hidden: true, Run: run})
	dir := t.TempDir()
	if err := WriteManPages(root, dir); err != nil {
		t.Fatal(err)
	}
	if pages, err := os.ReadDir(dir); err != nil || len(pages) != 2 {
		t.Errorf("pages = %v, %v; want those of the two visible commands", pages, err)
	}
	page, err := os.ReadFile(filepath.Join(dir, "tool-copy.1"))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`tool\-copy \- Copy`, `tool copy [flags] FILE\[u2026]`, `\&.env files.`, `echo \(aq\en\(aq`,
		`\fB\-t, \-\-to directory\fR`, `target directory (default "out")`, ".nf\n  a  b\n  c  d\n.fi",
	} {
		if !strings.Contains(string(page), "\n"+want+"\n") {
			t.Errorf("the page lacks the line %s:\n%s", want, page)
		}
	}
}
