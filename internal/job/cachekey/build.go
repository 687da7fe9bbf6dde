package cachekey

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/codepr/narwhal/pipeline"
)

// Build holds the prefixes of the keys of a job's build cache. An ID follows Packs and OwnIndexes.
type Build struct {
	Packs      string
	Indexes    string // of all jobs that share the cache
	OwnIndexes string // of the jobs with this name
}

// ForBuildCache returns the prefixes for a job. Jobs share a cache only if they have the same images, because the
// tools do not hash the system's compilers and libraries, or the services that a test uses.
func ForBuildCache(arch string, job *pipeline.Job) Build {
	images := []string{job.Image}
	for i := range job.Steps {
		if step := &job.Steps[i]; step.Image != "" && step.Plugin == nil {
			images = append(images, step.Image)
		}
	}
	for i := range job.Services {
		images = append(images, job.Services[i].Image)
	}
	slices.Sort(images)
	root := "build/" + arch + "/" + shortHash(strings.Join(slices.Compact(images), "\x00"))
	return Build{Packs: root + "/pack/", Indexes: root + "/index/", OwnIndexes: root + "/index/" + shortHash(job.Name) + "/"}
}

func shortHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}
