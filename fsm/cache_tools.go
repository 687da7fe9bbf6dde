package fsm

import (
	"github.com/codepr/narwhal/internal/job/buildcache"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// BuildCacheTools returns the tools for which a job has a build cache: its own, or else those of its repository's setting.
// The job must have a Spec.
func (s *State) BuildCacheTools(j *Job) []string {
	var inherited []string
	if s.version >= stateversion.Outcomes { // earlier nodes have no build cache
		inherited = s.policy().listSetting(j.Repo, buildcache.Setting, buildcache.None)
	}
	return buildcache.Select(j.Spec.BuildCache, inherited)
}
