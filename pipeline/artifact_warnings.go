package pipeline

import (
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// copySpecific matches the parts of a command that give each job of a matrix or parallel job its own result.
var copySpecific = lazyregexp.New(`\$\{?(` + matrixPrefix + `|` + ParallelIndexVariable + `)|\bnarwhal\s+split\b`)

// warnSharedArtifacts reports a job that receives the same file from several jobs of one matrix or parallel job. The
// contents are not known yet, so it reports only a file that is named in a command which differs between those jobs.
// The runner finds the other cases.
func (r *reader) warnSharedArtifacts(f *File, p *Pipeline) {
	copies := make(map[string][]*Job)
	for i := range p.Jobs {
		copies[p.Jobs[i].DeclaredName()] = append(copies[p.Jobs[i].DeclaredName()], &p.Jobs[i])
	}
	files := make(map[string][]NamedArtifact)
	for name, jobs := range copies {
		if len(jobs) > 1 && jobs[0].Skip == "" && jobs[1].Skip == "" {
			files[name] = differingArtifacts(jobs[0], jobs[1])
		}
	}
	for _, decl := range f.jobs {
		for _, need := range decl.needs {
			if len(copies[decl.name]) == 0 || copies[decl.name][0].Trigger != nil {
				break
			}
			options := copies[decl.name][0].NeedOptions[need.text]
			i := slices.IndexFunc(files[need.text], func(a NamedArtifact) bool {
				return !options.NoArtifacts && (len(options.Artifacts) == 0 || slices.Contains(options.Artifacts, a.Name))
			})
			if i >= 0 {
				r.warnf(need.at, "needs: the jobs of %s each save their own %s, and job %s gets only one; "+
					`put a matrix value or ${%s} in the path, or select fewer with "artifacts"`,
					quote(need.text), quote(files[need.text][i].Paths[0]), quote(decl.name), ParallelIndexVariable)
			}
		}
	}
}

// differingArtifacts returns the artifacts that have a file which both jobs save, probably with other contents. Each
// has only that path.
func differingArtifacts(first, second *Job) (found []NamedArtifact) {
	words := copySpecificWords(first)
	others := second.Artifacts.afterSuccess()
	for i, a := range first.Artifacts.afterSuccess() {
		if i >= len(others) {
			break
		}
		for _, file := range a.Paths {
			isFile := strings.Contains(path.Base(file)[1:], ".") && !strings.ContainsAny(file, "*?[{!")
			if isFile && words[file] && slices.Contains(others[i].Paths, file) {
				if a.Name != others[i].Name {
					a.Name = "" // a job that selects names may select only one
				}
				found = append(found, NamedArtifact{Name: a.Name, Paths: []string{file}})
				break
			}
		}
	}
	return found
}

var commandSeparator = lazyregexp.New(`[;\n]|&&|\|\|`)

// copySpecificWords returns the words of the job's commands that match copySpecific.
func copySpecificWords(j *Job) map[string]bool {
	words := make(map[string]bool)
	isSpace := func(c rune) bool { return strings.ContainsRune(" \t=>\"'", c) }
	for i := 0; j.Artifacts != nil && i < len(j.Steps); i++ {
		for _, command := range commandSeparator.Split(strings.Join(j.Steps[i].Command, "\n"), -1) {
			if copySpecific.MatchString(command) {
				for word := range strings.FieldsFuncSeq(command, isSpace) {
					words[word] = true
				}
			}
		}
	}
	return words
}

// afterSuccess returns the artifacts that a job saves if it passes. a may be nil.
func (a *Artifacts) afterSuccess() []NamedArtifact {
	if a == nil {
		return nil
	}
	all := append([]NamedArtifact{{Paths: a.Paths, When: a.When}}, a.Named...)
	return slices.DeleteFunc(all, func(a NamedArtifact) bool { return a.When == OnFailure })
}
