package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/pipeline"
)

func importCommand() *cobra.Command {
	var format string
	cmd := &cobra.Command{
		Use:   "import [FILE...]",
		Short: "Convert another CI system's pipeline to narwhal.yml",
		Long: `Convert the pipeline files of GitHub Actions, GitLab CI, Woodpecker or Drone,
and print one narwhal.yml. This command does not need a node.

Without FILE, it converts the CI files of the repository in the current
directory. "-" reads standard input. Most workflows need no conversion; the
command first names those that narwhal can run as they are.

Anything that cannot be converted is listed on standard error with its line,
and the affected job starts with a step that fails. The exit status is 0 if the
conversion is complete, 1 if it is not, and 2 if the input cannot be read.`,
		Example: `narwhal import > narwhal.yml
narwhal import .github/workflows/test.yml
narwhal import --format gitlab ci/main.yml`,
	}
	cmd.Flags().StringVar(&format, "format", "",
		"`name` of the CI system that the files are for: "+strings.Join(importer.Names(), ", ")+" (default: detected)")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		formats, err := importFormats(format)
		if err != nil {
			return err
		}
		var result conversion
		if len(args) == 0 {
			result, err = importRepository(".", formats)
		} else {
			result, err = importFiles(cmd.InOrStdin(), args, formats)
		}
		if err != nil {
			return exit.Error{Code: exit.Usage, Err: err}
		}
		reportRunnable(cmd.ErrOrStderr(), result)
		if _, err := cmd.OutOrStdout().Write(result.YAML); err != nil {
			return err
		}
		return reportImport(cmd.ErrOrStderr(), result)
	}
	return cmd
}

// conversion is the result of an import, with the directory of its repository.
type conversion struct {
	draft.Result
	dir string
}

// importFormats returns the format that --format names, or all formats if it is empty.
func importFormats(name string) ([]importer.Format, error) {
	formats := slices.DeleteFunc(importer.Formats(), func(f importer.Format) bool { return name != "" && f.Name != name })
	if len(formats) == 0 {
		return nil, exit.Misuse("unknown format %q; use one of %s", name, strings.Join(importer.Names(), ", "))
	}
	return formats, nil
}

// formatsIn returns those of formats that have files in a repository.
func formatsIn(repo fs.FS, formats []importer.Format) []importer.Format {
	return slices.DeleteFunc(slices.Clone(formats), func(f importer.Format) bool { return len(f.Find(repo)) == 0 })
}

// importRepository converts the CI files of the repository in dir. They must have one of formats.
func importRepository(dir string, formats []importer.Format) (_ conversion, err error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return conversion{}, err
	}
	defer func() { err = errors.Join(err, root.Close()) }()
	found := formatsIn(root.FS(), formats)
	if len(found) == 0 {
		return conversion{}, errors.New("no CI files found; run this command in the root of the repository, or name a file")
	}
	if len(found) > 1 {
		var choices []string
		for _, f := range found {
			choices = append(choices, "`narwhal import --format "+f.Name+"`")
		}
		return conversion{}, fmt.Errorf("the repository has files of several CI systems; choose one with %s",
			strings.Join(choices, " or "))
	}
	var files []source.File
	for _, name := range found[0].Find(root.FS()) {
		file, err := source.Open(root.FS(), name)
		if err != nil {
			return conversion{}, err
		}
		files = append(files, file)
	}

	result, err := found[0].Convert(root.FS(), files)
	return conversion{result, dir}, err
}

// importFiles converts the named files. If there are several formats, it detects the one that the files have.
func importFiles(stdin io.Reader, names []string, formats []importer.Format) (_ conversion, err error) {
	var files []source.File
	format := formats[0]
	for i, name := range names {
		file, err := readImportFile(stdin, name)
		if err != nil {
			return conversion{}, err
		}
		files = append(files, file)
		if len(formats) == 1 {
			continue
		}
		detected, err := importer.Detect(file)
		if err != nil {
			return conversion{}, err
		}
		if i > 0 && detected.Name != format.Name {
			return conversion{}, fmt.Errorf("%s is for %s, but %s is for %s; import them separately",
				names[0], format.Title, name, detected.Title)
		}
		format = detected
	}
	dir, ok := format.Root(files[0].Name)
	if !ok {
		dir = "."
	}
	root, err := os.OpenRoot(filepath.FromSlash(dir))
	if err != nil {
		return conversion{}, err
	}
	defer func() { err = errors.Join(err, root.Close()) }()

	result, err := format.Convert(root.FS(), files)
	return conversion{result, root.Name()}, err
}

func readImportFile(stdin io.Reader, name string) (source.File, error) {
	if name == "-" {
		return source.Read(source.Stdin, stdin)
	}
	f, err := os.Open(name)
	if err != nil {
		return source.File{}, err
	}
	defer func() { _ = f.Close() }()
	if info, err := f.Stat(); err == nil && info.IsDir() {
		return source.File{}, fmt.Errorf("%s is a directory; name the files in it", name)
	}
	return source.Read(filepath.ToSlash(name), f)
}

// reportRunnable names the workflows that need no conversion.
func reportRunnable(stderr io.Writer, result conversion) {
	for _, name := range result.Runnable {
		fmt.Fprintln(stderr, terminal.PlainLines("narwhal: "+name+" can run as it is, without a conversion"))
	}
	if len(result.Runnable) > 0 {
		fmt.Fprintln(stderr, "narwhal: to run workflows, use `narwhal run`, or `narwhal repo set REPO --workflows` on a cluster")
	}
}

// reportImport prints the notes and problems of a conversion. It returns an error if there are problems, or if
// `narwhal lint` rejects the output.
func reportImport(stderr io.Writer, result conversion) error {
	for _, note := range result.Notes {
		fmt.Fprintln(stderr, terminal.PlainLines(fmt.Sprint(note)))
	}
	for _, problem := range result.Problems {
		fmt.Fprintln(stderr, terminal.PlainLines(problem.Error()))
	}

	if err := lintConversion(result); err != nil {
		fmt.Fprintln(stderr, terminal.PlainLines(err.Error()))
		return exit.Error{Code: exit.Failed, Err: errors.New("the conversion is incomplete, and `narwhal lint` rejects " +
			"the output; correct the errors above, and resolve each TODO in the output")}
	}

	if n := len(result.Problems); n > 0 {
		return exit.Error{Code: exit.Failed, Err: fmt.Errorf(
			"the conversion is incomplete (%s); the affected jobs fail until you resolve each TODO in the output",
			display.Count(n, "problem"))}
	}
	fmt.Fprintln(stderr, "narwhal: the conversion is complete")
	return nil
}

// lintConversion returns the errors that `narwhal lint` finds in the output, once that is the repository's pipeline.
func lintConversion(result conversion) error {
	output := &pipeline.Source{
		Files: []pipeline.Document{{Path: FileNames[0], Data: result.YAML}}, Tree: repoRoot(result.dir),
	}
	_, err := checkPipeline(output, nil, nil)
	return err
}
