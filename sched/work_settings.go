package sched

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// addSettings adds the settings of the work's repository, because the node may not have the replicated state.
func addSettings(w *link.Work, s *fsm.State, j *fsm.Job) {
	values := settings.For(s, w.Commit.Repo)
	w.CABundle, _ = values.Text(settings.CABundle)
	if protocols, ok := values.List(settings.Protocols); ok {
		w.Protocols = protocols
	}
	if w.Spec != nil {
		w.DetectReports, _ = values.Bool(settings.DetectReports)
		if tools := s.BuildCacheTools(j); !slices.Equal(tools, w.Spec.BuildCache) {
			spec := *w.Spec
			spec.BuildCache, w.Spec = tools, &spec
		}
		return
	}
	w.DefaultImage, _ = values.Text(settings.DefaultImage)
	if cpu, ok := s.Setting(w.Commit.Repo, settings.DefaultCPU); ok {
		w.DefaultCPU, _ = pipeline.ParseCPU(cpu.Value) // it was validated when it was set
	}
	if memory, ok := s.Setting(w.Commit.Repo, settings.DefaultMemory); ok {
		w.DefaultMemory, _ = pipeline.ParseMemory(memory.Value)
	}
}
