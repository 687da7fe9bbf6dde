package jobspec

import "strings"

// Source locates a workflow file. In Spec.Called, a file of the build's own commit has only Path.
type Source struct {
	Host string `json:"host,omitempty"`
	Repo string `json:"repo,omitempty"` // OWNER/NAME
	Path string `json:"path,omitempty"`
	Ref  string `json:"ref,omitempty"` // for another repository, as "uses" names it
	SHA  string `json:"sha,omitempty"`
}

// String returns GitHub's form, OWNER/NAME/PATH@REF. A path cannot imitate a ref.
func (s Source) String() string {
	return s.Repo + "/" + strings.ReplaceAll(s.Path, "@", "%40") + "@" + s.Ref
}

// Source returns the file that has the job's steps. own is the build's commit. ok is false if an earlier release has
// planned the job from a reusable workflow.
func (s *Spec) Source(own Source) (_ Source, ok bool) {
	switch {
	case len(s.Calls) == 0:
		own.Path = s.File
	case s.Called.Repo == "":
		own.Path = s.Called.Path
	default:
		return s.Called, true
	}
	return own, own.Path != ""
}

// Pin completes the source with the commit that its ref was resolved to.
func (s *Source) Pin(origin *Action) {
	if origin != nil && s.Repo != "" {
		s.Host = strings.TrimSuffix(origin.Name, "/"+strings.ToLower(s.Repo))
		s.SHA = origin.SHA
	}
}
