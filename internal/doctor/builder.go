package doctor

import (
	"context"
	"slices"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/job/imagebuild"
)

// checkBuilder checks the requirements of image builds, if the node allows them.
func (h Host) checkBuilder(ctx context.Context) []api.Finding {
	if h.Builder == nil || h.Executor != "docker" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	setup, err := h.Builder.Check(ctx, h.DockerHost, h.Cluster, h.Node)
	if err != nil {
		return nil // checkEngine reports it
	}
	return append(appArmorFindings(setup), versionFinding(setup))
}

func appArmorFindings(s imagebuild.Setup) []api.Finding {
	const check, own = "apparmor", imagebuild.AppArmorProfile
	visible := len(s.LoadedProfiles) > 0 // the engine has loaded its own
	switch {
	case !s.AppArmor:
		return nil
	case s.Profile == "" && !visible:
		return []api.Finding{failure(check,
			"install the profile on the host with apparmor.sh, and start the node with --builder-apparmor "+own,
			"image builds fail under the engine's AppArmor profile, and the node cannot see whether %s is loaded", own)}
	case s.Profile == "unconfined" || !visible || slices.Contains(s.LoadedProfiles, s.Profile):
		return []api.Finding{ok(check, "image builds run with the AppArmor profile %s", s.Profile)}
	case s.Profile == "" || s.Profile == own:
		return []api.Finding{failure(check, imagebuild.InstallProfileAdvice,
			"image builds fail, because the AppArmor profile %s is not loaded", own)}
	}
	return []api.Finding{failure(check, "load it with apparmor_parser, or remove --builder-apparmor to use "+own,
		"image builds fail, because the AppArmor profile %s of --builder-apparmor is not loaded", s.Profile)}
}

func versionFinding(s imagebuild.Setup) api.Finding {
	const check = "builder"
	if !s.Present {
		return ok(check, "%s is not on the node yet; the first image build checks its version", s.Image)
	}
	if s.VersionErr != nil {
		return warning(check, "try `docker run --rm "+s.Image+" buildah --version` on the node",
			"cannot read the version of buildah in %s: %v", s.Image, s.VersionErr)
	}
	version, err := imagebuild.ParseVersion(s.VersionOutput)
	if err != nil {
		return failure(check, "start the node with another --builder-image, such as "+imagebuild.DefaultImage,
			"%s is not supported: %v", s.Image, err)
	}
	return ok(check, "%s has %s", s.Image, version)
}
