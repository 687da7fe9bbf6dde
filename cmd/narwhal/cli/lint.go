package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/cmd/narwhal/internal/localsource"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/workflow/lint"
	"github.com/codepr/narwhal/pipeline"
)

// FileNames are the names that a repository's pipeline file may have. The first that exists is read.
var FileNames = pipeline.FileNames()

func lintCommand() *cobra.Command {
	var asJSON, expand bool
	var sourceFlags flags.Source
	var vars flags.Variables
	var pairs []string
	cmd := &cobra.Command{
		Use:   "lint [FILE...]",
		Short: "Check a pipeline file or a workflow for errors",
		Long: `Check a pipeline file and print all errors and warnings as FILE:LINE:COLUMN.
This command does not need a node.

FILE defaults to the narwhal.yml in the current directory, or else to the
pipelines in .narwhal/. It can be a directory; "-" reads standard input.
Included files are checked too. The exit status is 0 if the pipeline is valid,
even with warnings, and 2 if it is invalid or cannot be read.

FILE can also be a GitHub Actions workflow or an action.yml, or several of them.
In a directory without a pipeline, the default is its workflows. Local actions
and local reusable workflows are checked too. The exit status is 1 if narwhal
cannot run them, because of a mistake or an unsupported feature.

--set applies a setting of the cluster, such as runs-on, capabilities,
skip-workflows or allow-actions. "narwhal doctor --repo" uses the real ones.

With --expand, errors and warnings go to standard error.`,
		Example: `narwhal lint
git show main:narwhal.yml | narwhal lint -
narwhal lint .github/workflows/*.yml
narwhal lint --set capabilities=docker --set 'runs-on=gpu skip'

# Print the pipeline as one file
narwhal lint --expand --include-repo acme/templates=../templates`,
		Args: cobra.ArbitraryArgs,
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the errors and warnings as JSON")
	cmd.Flags().BoolVar(&expand, "expand", false, "print the pipeline with its includes and templates merged")
	cmd.MarkFlagsMutuallyExclusive("json", "expand")
	cmd.Flags().StringArrayVar(&pairs, "set", nil, "apply a cluster's setting as `name=value`, such as runs-on; repeatable")
	vars.Register(cmd.Flags())
	sourceFlags.Register(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		variables, err := vars.Parse()
		if err != nil {
			return err
		}
		path, clones, err := sourceFlags.Parse()
		if err != nil {
			return err
		}
		values, err := settings.ParsePairs(pairs)
		if err != nil {
			return exit.Misuse("--set: %w", err)
		}

		if len(args) > 1 {
			if expand || path != "" || len(clones)+len(variables) > 0 {
				return exit.Misuse("--expand, --include-repo, --pipeline-path and --var do not apply to several files")
			}
			all, err := findSeveralWorkflows(cmd.InOrStdin(), args)
			if err != nil {
				return exit.Error{Code: exit.Usage, Err: err}
			}
			return lintWorkflows(cmd, all, values, asJSON, expand)
		}
		var file *pipeline.File
		source, err := findPipeline(cmd.InOrStdin(), args, path)
		if path == "" {
			switch workflows, err := findWorkflows(args, source); {
			case err != nil:
				return exit.Error{Code: exit.Usage, Err: err}
			case workflows != nil && len(clones)+len(variables) > 0:
				return exit.Misuse("--include-repo and --var do not apply to workflows; remove them")
			case workflows != nil:
				return lintWorkflows(cmd, []*workflowFiles{workflows}, values, asJSON, expand)
			}
		}
		if err == nil {
			source.OpenRepo = localsource.Clones(clones).Opener(cmd.Context())
			file, err = checkPipeline(source, values, withVariablesOf(values, variables))
		}
		if expand {
			return printExpanded(cmd.OutOrStdout(), cmd.ErrOrStderr(), file, err)
		}
		if err := printProblems(cmd.OutOrStdout(), file, err, asJSON); err != nil || asJSON {
			return err
		}
		printValid(cmd.ErrOrStderr(), source.Name(), len(file.Warnings))
		return nil
	}
	return cmd
}

// withVariablesOf adds the variables among some settings to those of --var, and returns them.
func withVariablesOf(values lint.Settings, variables map[string]string) map[string]string {
	for setting, value := range values {
		if name, ok := strings.CutPrefix(setting, settings.VariablePrefix); ok {
			variables[name] = value
		}
	}
	return variables
}

// checkPipeline reads a pipeline, and checks it and the actions that it uses.
func checkPipeline(source *pipeline.Source, values lint.Settings, variables map[string]string) (*pipeline.File, error) {
	file, err := source.Read(pipeline.Options{}, variables)
	if err != nil || source.Tree == nil {
		return file, err
	}

	errs, warnings, err := lint.CheckPipeline(source.Tree, file, values)
	file.Warnings = append(file.Warnings, warnings...)
	if err == nil && len(errs) > 0 {
		return file, errs
	}
	return file, err
}

// ReadLimited reads at most limit bytes of a file.
func ReadLimited(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	return io.ReadAll(io.LimitReader(f, limit))
}

// printExpanded prints a valid pipeline as one file to out, and its errors and warnings to stderr. file and err are the
// results of reading it.
func printExpanded(out, stderr io.Writer, file *pipeline.File, err error) error {
	if err := printProblems(stderr, file, err, false); err != nil {
		return err
	}
	data, err := file.Expand()
	if err == nil {
		_, err = out.Write(data)
	}
	return err
}

// printProblems prints the errors and warnings of a pipeline. It returns an error if the pipeline is not valid.
func printProblems(out io.Writer, file *pipeline.File, err error, asJSON bool) error {
	var errs, warnings pipeline.Errors
	if err == nil {
		warnings = file.Warnings
	} else if !errors.As(err, &errs) {
		return exit.Error{Code: exit.Usage, Err: err}
	}
	if err := printFindings(out, errs, warnings, asJSON); err != nil {
		return err
	}
	if len(errs) > 0 {
		return exit.Error{Code: exit.Usage}
	}
	return nil
}

func printFindings(out io.Writer, errs, warnings pipeline.Errors, asJSON bool) error {
	if asJSON {
		enc := json.NewEncoder(out)
		enc.SetIndent("", "  ")
		enc.SetEscapeHTML(false)
		return enc.Encode(struct {
			Errors   pipeline.Errors `json:"errors"`
			Warnings pipeline.Errors `json:"warnings"`
		}{append(pipeline.Errors{}, errs...), append(pipeline.Errors{}, warnings...)}) // an empty list is not null
	}
	for _, e := range errs {
		fmt.Fprintln(out, e)
	}
	for _, e := range warnings {
		fmt.Fprintln(out, e.Warning())
	}
	return nil
}

func printValid(stderr io.Writer, name string, warnings int) {
	note := ""
	if warnings > 0 {
		note = " (" + display.Count(warnings, "warning") + ")"
	}
	fmt.Fprintf(stderr, "narwhal: %s is valid%s\n", name, note)
}

func schemaCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "schema",
		Short: "Print the JSON Schema of narwhal.yml",
		Long: `Print the JSON Schema of narwhal.yml. Editors use it for completion and
validation.`,
		Example: `narwhal schema > narwhal.schema.json`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := cmd.OutOrStdout().Write(pipeline.Schema())
			return err
		},
	}
}
