package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer"
	"github.com/codepr/narwhal/cmd/narwhal/internal/localsource"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/pipeline/sketch"
)

func initCommand() *cobra.Command {
	var force, convert bool
	var dir string
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Create a starter narwhal.yml",
		Long: `Create a starter narwhal.yml for the project in the current directory. It
detects Go, Node, Python, Rust, C, Make and shell projects. For any other
project it writes nothing, because the pipeline would test nothing. Review the
file, then try it with "narwhal run".

If the project has the files of another CI system, it offers to convert them,
as "narwhal import" does.`,
		Example: `narwhal init
narwhal init --import`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&force, "force", false, "overwrite an existing pipeline file")
	cmd.Flags().BoolVar(&convert, "import", false, "convert the files of another CI system without asking")
	cmd.Flags().StringVarP(&dir, "directory", "C", ".", "create the file in this `directory`")
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		root, err := os.OpenRoot(dir)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, root.Close()) }()
		if source, err := pipeline.Find(localsource.Dir(dir), ""); err == nil && source.Dir != "" && !force {
			return fmt.Errorf("%s has pipelines, which a new narwhal.yml would disable; use --force to create it", source.Name())
		}
		for _, name := range FileNames {
			if _, err := root.Lstat(name); err == nil && !force {
				return fmt.Errorf("%s already exists; use --force to overwrite it", name)
			}
		}
		formats := importer.Formats()
		if !cmd.Flags().Changed("import") {
			formats = offerImport(cmd, root)
			convert = formats != nil
		}
		if convert {
			return writeImport(cmd.ErrOrStderr(), root, formats)
		}
		if !sketch.Recognizes(root.FS()) {
			return fmt.Errorf("no known project type was found, so no file was created; "+
				"write %s with your test command, such as: steps: [{command: ./test.sh}]", FileNames[0])
		}
		return writePipeline(cmd.ErrOrStderr(), root, sketch.File(root.FS()))
	}
	return cmd
}

// offerImport returns the format that the user chooses to import, or nil. Without a terminal, it only prints how to
// import each format that the repository has.
func offerImport(cmd *cobra.Command, root *os.Root) []importer.Format {
	file, ok := cmd.InOrStdin().(*os.File)
	interactive := ok && term.IsTerminal(int(file.Fd()))
	answers := bufio.NewScanner(cmd.InOrStdin())
	for _, f := range formatsIn(root.FS(), importer.Formats()) {
		found := fmt.Sprintf("narwhal: found files of %s: %q", f.Title, f.Find(root.FS()))
		if !interactive {
			fmt.Fprintf(cmd.ErrOrStderr(), "%s; to convert them, run `narwhal import --format %s > %s`\n",
				found, f.Name, FileNames[0])
			continue
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "%s\nConvert them? [Y/n] ", found)
		if answers.Scan() && slices.Contains([]string{"", "y", "yes"}, strings.ToLower(strings.TrimSpace(answers.Text()))) {
			return []importer.Format{f}
		}
	}
	return nil
}

func writeImport(stderr io.Writer, root *os.Root, formats []importer.Format) error {
	result, err := importRepository(root.Name(), formats)
	if err != nil {
		return err
	}
	reportRunnable(stderr, result)
	if err := writePipeline(stderr, root, result.YAML); err != nil {
		return err
	}
	return reportImport(stderr, result)
}

func writePipeline(stderr io.Writer, root *os.Root, data []byte) error {
	if err := root.WriteFile(FileNames[0], data, 0o644); err != nil {
		return err
	}
	fmt.Fprintf(stderr, "narwhal: created %s; check it with `narwhal lint` and try it with `narwhal run`\n", FileNames[0])
	return nil
}
