package draft

import (
	"slices"
	"strings"
	"time"
)

// Workspace is the path of the checkout in a container.
const Workspace = "/narwhal/src"

// ShareEnv moves the variables that all of jobs have in common to the top level, unless they depend on the job.
func (p *Pipeline) ShareEnv(jobs []*Job) {
	if len(jobs) == 0 {
		return
	}
	for _, v := range slices.Clone(jobs[0].Env) {
		differs := func(j *Job) bool { return !slices.Contains(j.Env, v) }
		if v.Secret != "" || slices.ContainsFunc(v.Value.Refs(), DependsOnJob) || slices.ContainsFunc(jobs, differs) {
			continue
		}
		p.Env.Put(v)
		for _, j := range jobs {
			j.Env.Delete(v.Name)
		}
	}
}

// DependsOnJob reports whether a reference may have different values in the jobs of one build.
func DependsOnJob(ref string) bool {
	return !strings.HasPrefix(ref, "NARWHAL_") || strings.HasPrefix(ref, "NARWHAL_PARALLEL_")
}

// Delete removes a variable, if it exists.
func (e *Env) Delete(name string) {
	*e = slices.DeleteFunc(*e, func(v Variable) bool { return v.Name == name })
}

// NoteSetup adds notes about the secrets, capabilities, labels and resources that the jobs need.
func (p *Pipeline) NoteSetup(at Pos) {
	var secrets, capabilities, labels []string
	for _, j := range p.Jobs {
		_, used := j.Uses()
		secrets, capabilities = append(secrets, used...), append(capabilities, j.capabilities()...)
		for _, label := range j.Labels {
			labels = append(labels, label.Name+"="+label.Value.String())
		}
	}
	note := func(before string, names []string, after string) {
		if len(names) > 0 {
			slices.Sort(names)
			p.Note(at, before+strings.Join(slices.Compact(names), ", ")+after)
		}
	}
	note(`create these secrets with "narwhal secret set", and restrict them to the builds that may use them: `,
		secrets, "")
	note("the jobs need these capabilities: ", capabilities, "; allow them on a node and grant them to the repository")
	note("a job waits for a node that has its labels: ", labels, "")
	if !slices.ContainsFunc(p.Jobs, func(j *Job) bool { return j.Memory != "" }) {
		p.Note(at, `a job is limited to 1Gi of memory by default; set "resources" if it needs more`)
	}
}

func (j *Job) capabilities() []string {
	var names []string
	containers := []Container{j.Container}
	for _, s := range j.Services {
		containers = append(containers, s.Container)
	}
	for _, s := range j.Steps {
		containers = append(containers, s.Container)
		if s.Build != nil {
			names = append(names, "image-build")
		}
	}
	for _, c := range containers {
		for name, used := range map[string]bool{
			"docker": c.Docker, "privileged": c.Privileged, "volumes": c.Volumes != nil, "devices": c.Devices != nil,
		} {
			if used {
				names = append(names, name)
			}
		}
	}
	return names
}

// LooksSecret reports whether the name of a variable suggests a credential.
func LooksSecret(name string) bool {
	return slices.ContainsFunc(strings.Split(strings.ToUpper(name), "_"), func(word string) bool {
		return slices.Contains([]string{"PASS", "PW", "PAT", "AUTH", "CREDS", "WEBHOOK", "KUBECONFIG"}, word) ||
			word == "PWD" && strings.Contains(name, "_") ||
			slices.ContainsFunc([]string{"TOKEN", "SECRET", "PASSWORD", "PASSWD", "PASSPHRASE", "KEY", "CREDENTIALS"},
				func(suffix string) bool { return strings.HasSuffix(word, suffix) })
	})
}

// SplitImage returns the repository of an image without a Docker Hub prefix, and its tag.
func SplitImage(image Text) (repository, tag string) {
	repository, _, _ = strings.Cut(image.String(), "@")
	if i := strings.LastIndexByte(repository, ':'); i > strings.LastIndexByte(repository, '/') {
		repository, tag = repository[:i], repository[i+1:]
	}
	for _, prefix := range []string{"docker.io/", "index.docker.io/", "library/"} {
		repository = strings.TrimPrefix(repository, prefix)
	}
	return repository, tag
}

// IsDockerEngine reports whether an image is Docker in Docker.
func IsDockerEngine(image Text) bool {
	repository, tag := SplitImage(image)
	return strings.HasSuffix("/"+repository, "/docker") && strings.Contains(tag, "dind")
}

// ServeDocker configures a Docker in Docker service to listen without TLS, because it cannot share certificates or a
// socket with the job. It returns the value of DOCKER_HOST for the steps.
func (s *Service) ServeDocker() Text {
	const port = 2375
	s.Privileged, s.ReadyPort, s.ReadyTimeout = true, port, time.Minute
	s.Env.Set("DOCKER_TLS_CERTDIR", "")
	for _, name := range []string{"DOCKER_HOST", "DOCKER_TLS_VERIFY", "DOCKER_CERT_PATH"} {
		s.Env.Delete(name)
	}
	return "tcp://" + Lit(s.Name) + ":2375"
}

// Multiply returns each of combinations extended with each value of the axis.
func (a Axis) Multiply(combinations [][]Pair) [][]Pair {
	if combinations == nil {
		combinations = [][]Pair{nil}
	}
	var all [][]Pair
	for _, combination := range combinations {
		for _, value := range a.Values {
			all = append(all, append(slices.Clone(combination), Pair{a.Name, value}))
		}
	}
	return all
}

// HostName returns a valid name of a service that resembles name.
func HostName(name string) string {
	return strings.Trim(strings.NewReplacer("_", "-", ".", "-").Replace(strings.ToLower(Slug(name, "service"))), "-")
}
