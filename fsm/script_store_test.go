package fsm

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

// extendedCommand parses the script commands for approvals, schedules, secrets, tokens, caches and blobs.
func (env *scriptEnv) extendedCommand(f []string, arg func(int) string, opt lineOptions) Command {
	switch f[0] {
	case "approve", "reject": // approve|reject JOB [step=NAME] [n=ATTEMPT]: decides on a manual job or step
		if step, ok := opt["step"]; ok {
			n, err := strconv.Atoi(cmp.Or(opt["n"], "0"))
			env.check(err)
			return Command{DecideStep: &DecideStep{Job: env.job(arg(1)), Step: step, N: n, Approve: f[0] == "approve", By: "somebody"}}
		}
		return Command{DecideJob: &DecideJob{Job: env.job(arg(1)), Approve: f[0] == "approve", By: "somebody"}}
	case "enter", "leave": // enter JOB SESSION: opens a shell; leave JOB SESSION DURATION: closes it
		c := &RecordShellSession{Job: env.job(arg(1)), ID: arg(2), N: env.ref(arg(1), opt).N, By: "somebody", Left: f[0] == "leave"}
		if c.Left {
			stayed, err := time.ParseDuration(arg(3))
			env.check(err)
			c.Stayed = stayed
		}
		return Command{NoteVisit: c}
	case "move": // move JOB [n=N] [token=I]: stops an attempt at its node's drain deadline
		return Command{MoveAttempt: &MoveAttempt{Ref: env.ref(arg(1), opt)}}
	case "expire": // expire JOB [n=N] [token=I]: the leader times out an attempt
		return Command{ExpireAttempt: &ExpireAttempt{Ref: env.ref(arg(1), opt), Message: "timed out"}}
	case "fire": // fire REPO BRANCH EXPR DUE: fires a schedule; DUE is a time on 2026-01-02
		due, err := time.Parse("2006-01-02 15:04:05", "2026-01-02 "+arg(4))
		env.check(err)
		return Command{FireSchedule: &FireSchedule{Repo: arg(1), Branch: arg(2), Spec: cron(arg(3), arg(2)), Due: due}}
	case "unschedule": // unschedule REPO BRANCH: a user deletes a branch's schedules
		return Command{DropSchedules: &DropSchedules{Repo: arg(1), Branch: arg(2), By: "somebody"}}
	case "delete": // delete REPO BRANCH: a webhook reports the deletion of a branch
		return Command{DropSchedules: &DropSchedules{Repo: arg(1), Branch: arg(2), By: ByWebhook}}
	case "see":
		// see REPO [url=U] [done=1] UPDATE…: records a poll of the remote. An update is +REF=SHA (new), REF=OLD/SHA
		// (moved) or -REF=OLD (deleted). REF is a branch or tags/T.
		c := &UpdateRefs{Repo: arg(1), CloneURL: opt.get("url", "git://"+arg(1)), Done: opt["done"] != ""}
		for _, field := range f[2:] {
			if name, value, ok := strings.Cut(field, "="); ok && !slices.Contains([]string{"url", "done", "pending"}, name) {
				c.Heads = append(c.Heads, parseRefUpdate(name, value))
			}
		}
		return Command{SeeHeads: c}
	case "secret": // secret REPO NAME VALUE: sets a secret; the REPO "-" means all repositories
		return Command{SetSecret: &SetSecret{Secret: Secret{Repo: repo(arg(1)), Name: arg(2), Sealed: []byte(arg(3)), By: "somebody"}}}
	case "forget": // forget REPO NAME: removes a secret
		return Command{RemoveSecret: &RemoveSecret{Repo: repo(arg(1)), Name: arg(2), By: "somebody"}}
	case "grant": // grant NAME ROLE [repo=R,…] [for=D] [token=OTHER]: creates an API token
		token := APIToken{Digest: tokenDigest(opt.get("token", arg(1))), Name: arg(1), Role: Role(arg(2)), By: "somebody"}
		if repos, ok := opt["repo"]; ok {
			token.Repos = strings.Split(repos, ",")
		}
		if text, ok := opt["for"]; ok {
			d, err := time.ParseDuration(text)
			env.check(err)
			token.Expires = env.at.Add(d)
		}
		return Command{AddGrant: &AddAPIToken{Grant: token}}
	case "revoke": // revoke TOKEN: revokes an API token
		return Command{RemoveGrant: &RemoveAPIToken{ID: (&APIToken{Digest: tokenDigest(arg(1))}).ID(), By: "somebody"}}
	case "save": // save REPO SCOPE KEY DIGEST: saves a cache
		return Command{SaveCache: &SaveCache{Entry: CacheEntry{Repo: arg(1), Scope: arg(2), Key: arg(3),
			Blob: Blob{Digest: arg(4), Size: 1}}}}
	case "use": // use REPO SCOPE KEY: records that a cache was restored
		return Command{UseCache: &UseCache{Repo: arg(1), Scope: arg(2), Key: arg(3)}}
	case "drop": // drop REPO SCOPE KEY DIGEST: deletes a cache
		return Command{DropCache: &DropCache{Repo: arg(1), Scope: arg(2), Key: arg(3), Digest: arg(4)}}
	case "rehome":
		// rehome KIND JOB N DIGEST HOLDER,… or rehome cache REPO SCOPE KEY DIGEST HOLDER,…: sets a blob's holders
		ref, rest := BlobRef{Kind: BlobKind(arg(1))}, f[len(f)-2:]
		if ref.Kind == BlobCache {
			ref.Repo, ref.Scope, ref.Key = arg(2), arg(3), arg(4)
		} else {
			n, err := strconv.Atoi(arg(3))
			env.check(err)
			ref.Job, ref.N = env.job(arg(2)), n
		}
		return Command{RehomeBlob: &SetBlobHolders{Ref: ref, Digest: rest[0], Holders: holders(rest[1])}}
	case "seal": // seal JOB BYTES DIGEST HOLDER,… [n=N] [token=I]: seals an attempt's log
		bytes, err := strconv.ParseInt(arg(2), 10, 64)
		env.check(err)
		return Command{SealLog: &SealLog{
			Ref: env.ref(arg(1), opt), Bytes: bytes, Log: Blob{Digest: arg(3), Size: 1, Holders: holders(arg(4))},
		}}
	}
	if c, ok := env.triggerCommand(f, arg, opt); ok {
		return c
	}
	if c, ok := env.notificationCommand(f, arg, opt); ok {
		return c
	}
	env.t.Fatalf("unknown line %q", strings.Join(f, " "))
	return Command{}
}

func parseRefUpdate(name, value string) RefUpdate {
	ref := "refs/heads/" + strings.TrimLeft(name, "+-")
	if tag, ok := strings.CutPrefix(strings.TrimLeft(name, "+-"), "tags/"); ok {
		ref = "refs/tags/" + tag
	}
	was, sha, _ := strings.Cut(value, "/")
	if name[0] == '+' {
		was, sha = "", value
	}
	return RefUpdate{Ref: ref, Was: was, SHA: sha}
}

// storeDirective parses the script lines that query stored data or change the test's settings.
func (env *scriptEnv) storeDirective(f []string) (func() string, bool) {
	switch f[0] {
	case "secret?": // secret? REPO NAME: prints the secret that the repository's jobs get
		return func() string {
			s, ok := env.state.Secret(f[1], f[2])
			if !ok {
				return "none\n"
			}
			return fmt.Sprintf("%s of %q: %s\n", s.Name, s.Repo, s.Sealed)
		}, true
	case "cache?": // cache? REPO SCOPE,… KEY [PREFIX,…]: prints the cache that a job would restore
		return func() string {
			var prefixes []string
			if len(f) > 4 {
				prefixes = strings.Split(f[4], ",")
			}
			e, ok := env.state.Cache(f[1], strings.Split(f[2], ","), f[3], prefixes)
			if !ok {
				return "none\n"
			}
			return fmt.Sprintf("%s %s: %s\n", e.Scope, e.Key, e.Blob.Digest)
		}, true
	case "logs": // logs JOB: prints the log of each attempt
		return func() string {
			j, ok := env.state.Job(env.job(f[1]))
			if !ok {
				return "none\n"
			}
			var b strings.Builder
			for _, a := range j.Attempts {
				if a.LogMissing > 0 || a.LogOneCopy {
					fmt.Fprintf(&b, "attempt %d: lacks %d bytes, one copy: %t\n", a.N, a.LogMissing, a.LogOneCopy)
				}
				if a.LogEndUnknown {
					fmt.Fprintf(&b, "attempt %d: the end is unknown\n", a.N)
				}
				if a.Log == nil {
					fmt.Fprintf(&b, "attempt %d: not sealed\n", a.N)
					continue
				}
				fmt.Fprintf(&b, "attempt %d: %d bytes, %s at %v\n", a.N, a.LogBytes, a.Log.Digest, a.Log.Holders)
			}
			return b.String()
		}, true
	case "blobs": // prints all referenced blobs and their holders
		return func() string {
			var b strings.Builder
			for ref, blob := range env.state.Blobs() {
				fmt.Fprintf(&b, "%s %s#%d %s%s%s: %s at %v\n", ref.Kind, ref.Job, ref.N, ref.Repo, ref.Scope, ref.Key,
					blob.Digest, blob.Holders)
			}
			return b.String()
		}, true
	case "heads": // prints the remotes and their heads
		return func() string {
			var b strings.Builder
			for r := range env.state.Remotes() {
				fmt.Fprintf(&b, "%s at %s, pushed %s, polled: %v\n", r.Repo, r.CloneURL, r.PushedAt.Format(time.TimeOnly), r.Looked)
				for h := range env.state.Heads(r.Repo) {
					fmt.Fprintf(&b, "  %s %s\n", h.Ref, h.SHA)
				}
			}
			return b.String()
		}, true
	case "schedules": // prints the schedules
		return func() string {
			var b strings.Builder
			for s := range env.state.Schedules() {
				fmt.Fprintf(&b, "%s %s %s: %s of build %d, last %s\n", s.Repo, s.Branch, s.Spec.Cron, s.Commit.SHA,
					s.Build, s.Last.Format(time.TimeOnly))
			}
			return b.String()
		}, true
	case "build?": // build? ID: prints a build's commit and inputs
		return func() string {
			id, err := strconv.ParseUint(f[1], 10, 64)
			env.check(err)
			b, ok := env.state.Build(BuildID(id))
			if !ok {
				return "none\n"
			}
			text := ""
			if b.Commit.Message+b.Commit.Author != "" {
				text = fmt.Sprintf(" %q by %s", b.Commit.Message, b.Commit.Author)
			}
			return fmt.Sprintf("build %d: %s %s %s inputs %v%s\n", b.ID, b.Commit.Event, b.Commit.SHA, b.Commit.Ref, b.Inputs, text)
		}, true
	case "grants": // prints the API tokens
		return func() string {
			var b strings.Builder
			for token := range env.state.APITokens() {
				fmt.Fprintf(&b, "%s: %s of %v, expired: %v\n", token.Name, token.Role, token.Repos, token.Expired(env.at))
			}
			return b.String()
		}, true
	case "timeline": // timeline BUILD: prints a build's timeline
		return func() string { return env.timeline(f[1]) }, true
	case "audit": // prints the audit log, newest first
		return func() string {
			var b strings.Builder
			for event := range env.state.AuditEvents(0) {
				fmt.Fprintf(&b, "%d. %d/%d %s %s by %s: %s %s", event.Seq, event.Term, event.Index, event.At.Format(time.TimeOnly),
					event.Did, event.By, event.On, event.Repo)
				if event.Build != 0 {
					fmt.Fprintf(&b, " build %d", event.Build)
				}
				b.WriteString("\n")
			}
			return b.String()
		}, true
	case "keep": // keep N: sets the history limit
		return func() string {
			n, err := strconv.Atoi(f[1])
			env.check(err)
			next := *env.state
			next.history = n
			env.state = &next
			return ""
		}, true
	case "elect": // elect: later entries have the next term
		return func() string { env.term++; return "" }, true
	case "overtaken": // overtaken REPO BRANCH [SHA]: prints the result of State.Superseded
		return func() string {
			return fmt.Sprintf("%s: %v\n", strings.Join(f, " "), env.state.Superseded(f[1], f[2], strings.Join(f[3:], "")))
		}, true
	case "slots": // slots GROUP: prints the holders of a concurrency group's slots
		return func() string {
			taken := env.state.Slots(f[1])
			return fmt.Sprintf("%v hold group %s\n", taken.Holders, f[1])
		}, true
	case "notices": // prints the notification targets and their pending notifications
		return env.notifications, true
	}
	return nil, false
}

// applyJobOption applies one option from a script's job list to j.
func applyJobOption(j *pipeline.Job, text string) {
	name, value, _ := strings.Cut(text, "=")
	parts := strings.Split(value, "/")
	switch name {
	case "":
	case "skip":
		j.Skip = "its when condition requires " + value
	case "manual":
		j.When.Manual = true
	case "steps": // steps=NAME/…; the suffix ? makes a step manual, ! adds a checkpoint, and - skips it
		for _, p := range parts {
			s := pipeline.Step{Name: strings.TrimRight(p, "?!-"), When: pipeline.When{Manual: strings.Contains(p, "?")}}
			s.Checkpoint = strings.Contains(p, "!")
			if strings.HasSuffix(p, "-") {
				s.Skip = "skipped"
			}
			j.Steps = append(j.Steps, s)
		}
	case "pipeline":
		j.Pipeline = value
	case "on_failure", "always":
		j.When.On = pipeline.RunOn(name)
	case "allow": // allow=failure mimics the plans of older versions
		j.AllowFailure, j.AllowErrors = true, value == ""
	case "group": // group=NAME/LIMIT[/cancel][/build]
		j.Concurrency = &pipeline.Concurrency{Group: parts[0]}
		_, _ = fmt.Sscan(parts[1], &j.Concurrency.Limit)
		for _, p := range parts[2:] {
			j.Concurrency.CancelInProgress = j.Concurrency.CancelInProgress || p == "cancel"
			j.Concurrency.PerBuild = j.Concurrency.PerBuild || p == "build"
		}
	case "retry": // retry=MAX[/CLASS+…][/EXIT+…][/BACKOFF]
		j.Retry = parseRetry(parts)
	default:
		if !applyGraphOption(j, name, value) {
			panic("unknown job option " + text)
		}
	}
}

func parseRetry(parts []string) *pipeline.Retry {
	r := &pipeline.Retry{}
	_, _ = fmt.Sscan(parts[0], &r.Max)
	if len(parts) > 1 && parts[1] != "" {
		for c := range strings.SplitSeq(parts[1], "+") {
			r.When = append(r.When, pipeline.Class(c))
		}
	}
	if len(parts) > 2 && parts[2] != "" {
		for c := range strings.SplitSeq(parts[2], "+") {
			code, _ := strconv.Atoi(c)
			r.ExitCodes = append(r.ExitCodes, code)
		}
	}
	if len(parts) > 3 {
		r.Backoff, _ = time.ParseDuration(parts[3])
	}
	return r
}

func holders(text string) (list []NodeID) {
	for id := range strings.SplitSeq(text, ",") {
		list = append(list, NodeID(id))
	}
	return list
}

func crons(text string) []pipeline.Schedule {
	var out []pipeline.Schedule
	for field := range strings.SplitSeq(text, ",") {
		expr, branch, found := strings.Cut(field, "@")
		if !found {
			branch = "main"
		}
		if expr != "" {
			out = append(out, cron(expr, branch))
		}
	}
	return out
}

func cron(expr, branch string) pipeline.Schedule {
	return pipeline.Schedule{Cron: expr, Timezone: "UTC", Branch: branch, Inputs: map[string]string{"by": expr}}
}

func inputs(text string) map[string]string {
	k, v, ok := strings.Cut(text, ":")
	if !ok {
		return nil
	}
	return map[string]string{k: v}
}

func tests(env *scriptEnv, text string) *TestReport {
	if text == "" {
		return nil
	}
	r := &TestReport{}
	_, err := fmt.Sscanf(text, "%d/%d/%d", &r.Passed, &r.Failed, &r.Skipped)
	env.check(err)
	return r
}

// parseArtifacts parses DIGEST[/RETENTION].
func (env *scriptEnv) parseArtifacts(text string) *Artifacts {
	if text == "" {
		return nil
	}
	digest, duration, expires := strings.Cut(text, "/")
	a := &Artifacts{Archive: Blob{Digest: digest, Size: 1, Holders: []NodeID{"n1"}}}
	if expires {
		d, err := time.ParseDuration(duration)
		env.check(err)
		a.ExpireAt = env.at.Add(d)
	}
	return a
}

func tokenDigest(token string) []byte {
	sum := sha256.Sum256([]byte(token))
	return sum[:]
}

func repo(text string) string {
	if text == "-" {
		return ""
	}
	return text
}

// drain returns a DrainNode command. duration is empty for a drain without a deadline.
func (env *scriptEnv) drain(id NodeID, on bool, duration string) Command {
	c := DrainNode{Node: id, Drain: on, By: "somebody"}
	if duration != "" {
		d, err := time.ParseDuration(duration)
		env.check(err)
		c.Until = env.at.Add(d)
	}
	return Command{DrainNode: &c}
}
