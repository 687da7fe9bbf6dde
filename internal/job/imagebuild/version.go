package imagebuild

import (
	"fmt"
	"math"
	"strings"
)

// DefaultImage is the buildah project's image of a release that the tests have passed with. The project rebuilds
// the tags without "-immutable" daily. To test another image, run
// `go test ./executor -run TestImageBuild -builder-image IMAGE`.
const DefaultImage = "quay.io/containers/buildah:v1.43.2-immutable"

// The minor versions of buildah 1.x that change how it must be run.
const (
	oldestVersion           = 28
	mountsCachedStagesSince = 29 // before, the mount lacks the last layer of a stage that came from the cache
	readsHeredocsSince      = 33
	findsArgsSince          = 39 // in the cache; it is the oldest version known to do so
	setsBuildPlatformSince  = 39 // in FROM; likewise
	checksHeredocsSince     = 40 // for changes, before it reuses a layer
	checksBindMountsSince   = 44 // likewise
	overlaysContextSince    = 44 // it always mounts an overlay on the context, which makes that writable
)

// Version is a supported version of buildah.
type Version struct {
	text  string // such as 1.28.2
	minor int    // as in 1.28; larger than any for a later major version
}

// ParseVersion reads the output of `buildah --version`. It returns a ConfigError if the version is not supported.
func ParseVersion(output string) (Version, error) {
	var (
		v     Version
		major int
	)
	_, rest, _ := strings.Cut(output, "buildah version ")
	_, err := fmt.Sscanf(rest, "%d.%d", &major, &v.minor)
	if err != nil || major < 1 || major == 1 && v.minor < oldestVersion {
		return Version{}, configErrorf("the builder needs buildah 1.%d or later, but has %q", oldestVersion, lastLine(output))
	}
	v.text = strings.Fields(rest)[0]
	if major > 1 {
		v.minor = math.MaxInt
	}
	return v, nil
}

func (v Version) String() string { return "buildah " + v.text }

// checkSyntax returns an error if the version cannot read the Dockerfile.
func (v Version) checkSyntax(file dockerfile) error {
	if file.heredocLine > 0 && v.minor < readsHeredocsSince {
		return configErrorf("line %d of the Dockerfile has a here-document, which %s cannot read; "+
			"move the text to a file, or give the node a --builder-image with buildah 1.%d or later",
			file.heredocLine, v, readsHeredocsSince)
	}
	return nil
}

// cacheFault returns the reason why the version could build a wrong image from cached layers, or "" if there is none.
func (v Version) cacheFault(file dockerfile) string {
	switch {
	case file.mountsStage() && v.minor < mountsCachedStagesSince:
		return fmt.Sprintf("%s cannot mount a cached stage (fixed in 1.%d)", v, mountsCachedStagesSince)
	case file.heredocLine > 0 && v.minor < checksHeredocsSince:
		return fmt.Sprintf("%s can miss a changed here-document (fixed in 1.%d)", v, checksHeredocsSince)
	}
	return ""
}
