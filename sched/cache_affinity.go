package sched

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/cachekey"
	"github.com/codepr/narwhal/pipeline"
)

// jobCaches finds the caches that a job is likely to restore. Caches are specific to a platform, so it does one lookup
// for each platform.
type jobCaches struct {
	job   *fsm.Job
	blobs map[platform][]fsm.Blob
}

type platform struct{ os, arch string }

// share returns the fraction of the bytes of the job's caches that the node holds.
func (c *jobCaches) share(s *fsm.State, n *fsm.Node) float64 {
	p := platform{n.Labels["os"], n.Labels["arch"]}
	blobs, ok := c.blobs[p]
	if !ok {
		if c.blobs == nil {
			c.blobs = make(map[platform][]fsm.Blob)
		}
		blobs = likelyCaches(s, c.job, p)
		c.blobs[p] = blobs
	}
	var held, total int64
	for _, b := range blobs {
		total += b.Size
		if slices.Contains(b.Holders, n.ID) {
			held += b.Size
		}
	}
	return float64(held) / float64(max(total, 1))
}

func usesCaches(s *fsm.State, j *fsm.Job) bool {
	return len(j.Spec.Cache) > 0 || j.Spec.BuildsImages() || len(s.BuildCacheTools(j)) > 0 || fetchesActions(j)
}

func fetchesActions(j *fsm.Job) bool {
	spec := j.Spec.StepRuntime()
	return spec != nil && len(spec.Actions) > 0
}

// likelyCaches returns the archives that the job is likely to restore. The leader cannot compute the checksums in a
// key, so it assumes the newest cache whose key matches up to the first checksum.
func likelyCaches(s *fsm.State, j *fsm.Job, p platform) (blobs []fsm.Blob) {
	b, ok := s.Build(j.ID.Build)
	if !ok {
		return nil
	}
	scopes := s.BuildCacheScopes(b)
	find := func(key string, prefixes []string) {
		if e, ok := s.Cache(j.Repo, scopes, key, prefixes); ok {
			blobs = append(blobs, e.Blob)
		}
	}
	for _, c := range j.Spec.Cache {
		if c.Policy == pipeline.CachePush {
			continue
		}
		var prefixes []string
		for i, key := range slices.Concat([]string{c.Key}, c.RestoreKeys) {
			if literal, _, hasChecksum := strings.Cut(key, "${checksum:"); hasChecksum || i > 0 {
				prefixes = append(prefixes, cachekey.Files(p.os, p.arch, c.Paths, literal))
			}
		}
		find(cachekey.Files(p.os, p.arch, c.Paths, c.Key), prefixes)
	}
	for _, id := range j.Spec.LayerCaches() {
		find(cachekey.Layers(p.arch, id), nil)
	}
	if fetchesActions(j) { // only the running job knows their keys; a holder that runs it keeps them unpacked
		find("", []string{cachekey.VersionedPrefix})
		find("", []string{cachekey.Tools(p.arch, "")})
	}
	if len(s.BuildCacheTools(j)) > 0 { // the node that has saved the index also has the packs in use
		find("", []string{cachekey.ForBuildCache(p.arch, j.Spec).OwnIndexes})
	}
	return blobs
}
