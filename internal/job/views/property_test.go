package views

import (
	"archive/tar"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"maps"
	random "math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/archive"
)

var seeds = flag.Int("seeds", 4, "number of seeds of TestViewEqualsUnpacking")

// cachedPaths has the directories of all generated caches, as narwhal.yml names them.
var cachedPaths = []string{"deps", "~/.cache/tool"}

// generator writes shell scripts about one tree of files. They start in the workspace, and $H is the home directory.
type generator struct {
	*random.Rand
	dirs, files []string
}

func pick[T any](g *generator, list ...T) T { return list[g.IntN(len(list))] }

// create returns the script that creates the cache's files.
func (g *generator) create() string {
	g.dirs = []string{"deps", "$H/.cache/tool"}
	script := fmt.Sprintf("mkdir -p %s; head -c %d /dev/urandom >deps/large\n", strings.Join(g.dirs, " "), MinSize)
	var last string

	for i := range 10 + g.IntN(30) {
		path := fmt.Sprintf("%s/%s%d", pick(g, g.dirs...), pick(g, "n", ".n", "'a b'", "é", strings.Repeat("long", 6), strings.Repeat("long", 56)), i)
		switch kind := g.IntN(10); {
		case kind < 3:
			g.dirs = append(g.dirs, path)
			script += "mkdir " + path + "\n"
			last += fmt.Sprintf("chmod %s %s\n", pick(g, "755", "755", "700", "555", "777"), path)
		case kind == 3:
			script += fmt.Sprintf("ln -s %s %s\n", pick(g, "..", "/usr", "missing"), path)
		case kind == 4 && len(g.files) > 0:
			if target := pick(g, g.files...); target[0] == path[0] { // without a view, the two directories are on different mounts
				script += fmt.Sprintf("ln %s %s\n", target, path)
				g.files = append(g.files, path)
			}
		default:
			g.files = append(g.files, path)
			script += fmt.Sprintf("seq %d >%s; chmod %s %[2]s\n", g.IntN(3000), path, pick(g, "644", "755", "600", "444", "666"))
		}
	}

	for _, path := range slices.Concat(g.files, g.dirs, []string{"deps/large"}) {
		script += fmt.Sprintf("touch -d @%d.%09d %s\n", 1e9+g.IntN(1e8), g.IntN(1e9), path)
	}
	return script + last
}

// before returns a script that creates some of the same paths, and others beside them.
func (g *generator) before() (script string) {
	for range g.IntN(5) {
		dir := pick(g, g.dirs...)
		script += "mkdir -p " + dir + "\n"
		if g.IntN(2) == 0 {
			script += "echo own >" + dir + "/own\n"
		}
	}
	for range min(g.IntN(3), len(g.files)) {
		file := pick(g, g.files...)
		script += fmt.Sprintf("mkdir -p \"$(dirname %s)\"; rm -f %[1]s; %s %[1]s\n", file, pick(g, "echo old >", "ln -s nowhere"))
	}
	return script
}

// changes returns scripts that change the restored files. They rename with the system call, because mv would copy.
func (g *generator) changes() []string {
	rename := func(from, to string) string {
		return fmt.Sprintf("perl -e 'rename $ARGV[0], $ARGV[1] or die $!' %s %s\n", from, to)
	}

	var files string
	for range min(4, len(g.files)) {
		files += fmt.Sprintf(pick(g, "chmod u+w %[1]s; echo more >>%[1]s\n", "touch %s\n", "chmod 640 %s\n"), pick(g, g.files...))
	}

	var thereAndBack string
	for range 3 {
		path := pick(g, slices.Concat(g.dirs, g.files)...)
		thereAndBack += rename(path, elsewhere(path)) + rename(elsewhere(path), path)
	}

	dir := pick(g, g.dirs...)
	return []string{
		files,
		"find . $H -type d -exec chmod u+w {} +\n" + thereAndBack + rename(dir, elsewhere(dir)) + "mkdir " + dir,
		"rm -r deps $H/.cache; mkdir deps",
	}
}

// elsewhere returns an unused path that is on the same mount as path in a job without views.
func elsewhere(path string) string {
	if path[0] == '$' {
		return "/tmp/moved"
	}
	return "moved"
}

// pack saves the files that a script creates, as a job of the user uid would.
func pack(t *testing.T, script string, uid int, client bool) string {
	t.Helper()
	root := t.TempDir()
	places := archive.Places{Root: filepath.Join(root, Workspace), Home: filepath.Join(root, home)}
	must(t, errors.Join(os.MkdirAll(places.Root, 0o755), os.MkdirAll(places.Home, 0o755)))
	_, err := shell(places.Root, 0, fmt.Sprintf("H=%s\n%s\nchown -hR %d:%[3]d deps $H", places.Home, script, uid))
	must(t, err)

	file, err := os.Create(filepath.Join(t.TempDir(), rand.Text()))
	must(t, err)
	defer file.Close()
	if !client {
		_, err = archive.Pack(t.Context(), file, archive.PackOptions{Places: places, Paths: cachedPaths, HardLinks: true, Cache: true})
		must(t, err)
		return file.Name()
	}

	tar := exec.Command("tar", "--posix", "-cz", "-P", "-C", places.Root, "deps", "../.."+home+"/.cache/tool")
	tar.Stdout = file
	_, err = file.WriteString(archive.CacheMarker)
	must(t, errors.Join(err, tar.Run()))
	return file.Name()
}

func wantSameFiles(t *testing.T, got, want jobResult) {
	t.Helper()
	for step := range want.Files {
		all := maps.Clone(want.Files[step])
		maps.Copy(all, got.Files[step])
		for _, path := range slices.Sorted(maps.Keys(all)) {
			if got, want := got.Files[step][path], want.Files[step][path]; got != want {
				t.Errorf("after %d scripts, %s is\n%q, and unpacking gives\n%q", step, path, got, want)
			}
		}
		if t.Failed() {
			t.FailNow()
		}
	}
}

// TestViewEqualsUnpacking compares views with archive.Unpack and with GNU tar. A second job with a view shows that the
// changes of the first have not reached the tree.
func TestViewEqualsUnpacking(t *testing.T) {
	n := newNode(t)
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			n.t = t
			g := &generator{Rand: random.New(random.NewPCG(uint64(seed), 0))}
			spec := jobSpec{UID: seed % 2 * 1001, Client: seed/2%2 == 0, Paths: cachedPaths, Unpacks: true}
			cache := pack(t, g.create(), spec.UID, spec.Client)

			spec.Before = "H=" + home + "\n" + g.before()
			for _, script := range g.changes() {
				spec.After = append(spec.After, "H="+home+"\n"+script)
			}
			want := n.run(spec, cache)

			spec.Unpacks = false
			for range 2 {
				got := n.run(spec, cache)
				if len(got.Refusals) > 0 {
					t.Errorf("the job got no view: %s", got.Refusals)
				}
				wantSameFiles(t, got, want)
			}
		})
	}
}

// TestRefusedViews has the cases in which a view would differ. Unpacking must then find the files unchanged.
func TestRefusedViews(t *testing.T) {
	const files = "mkdir -p deps/dir $H/.cache/tool; head -c 1100000 /dev/urandom >deps/large; echo 1 >deps/dir/file\n"
	n := newNode(t)
	for name, c := range map[string]struct {
		create, setup, before, between, reason string
		times                                  int
	}{
		"setgid archive": {create: "chmod g+s deps/dir", reason: "setgid"},
		"pipe":           {create: "mkfifo deps/pipe", reason: "special file"},
		"setgid parent":  {before: "chmod g+s .", reason: "setgid"},
		"link in place":  {before: "mkdir deps other; ln -s ../other deps/dir", reason: "the same path"},
		"second time":    {times: 1, reason: "restored it before"},
		"second time after a merge": {
			before: "mkdir -p deps " + home + "/.cache/tool", between: "rm -r deps", times: 1, reason: "restored it before",
		},
		"mount in a cached directory": {
			setup:  "d=narwhal/src/deps/mounted; mkdir -p $d; mount -t tmpfs none $d; echo 1 >$d/file",
			reason: ErrNotOffered.Error(),
		},
	} {
		t.Run(name, func(t *testing.T) {
			n.t = t
			caches := []string{pack(t, files+c.create, 0, true)}
			spec := jobSpec{Client: true, Setup: c.setup, Before: c.before, Between: c.between, Unpacks: true}
			for range c.times {
				spec.Archives = append(spec.Archives, filepath.Base(caches[0]))
			}
			want := n.run(spec, caches...)

			spec.Unpacks = false
			got := n.run(spec, caches...)
			if len(got.Refusals) != 1 || !strings.Contains(got.Refusals[0], c.reason) {
				t.Errorf("the refusals are %q, want one with %q", got.Refusals, c.reason)
			}
			wantSameFiles(t, got, want)
		})
	}
}

// The mounts of the container must be the same in the new root, and hide the same files.
func TestNewRootKeepsMounts(t *testing.T) {
	const setup = `chmod 751 .; chown 7:8 .
		mkdir narwhal/src/volume 'a b'; mount -t tmpfs none narwhal/src/volume; echo 1 >narwhal/src/volume/file
		mount -t tmpfs -o ro none 'a b'; touch single; mount --bind narwhal/src/volume/file single
		mount --bind /dev/null proc/version`
	const check = `stat -c '%a %u %g' / >root; cat /single /proc/version >content; ls -A / >entries
		cut -d' ' -f2,4 /proc/mounts | grep -v -e '^/ ' -e '^/narwhal/src ' | sort >mounts`

	n := newNode(t)
	n.openTree(n.newJob(), clientArchive(t, "other", tar.Header{Name: "file"}))
	spec := jobSpec{Setup: setup, Before: check, Unpacks: true}
	want := n.run(spec)

	spec.Unpacks = false
	spec.Before += "\ngrep -q '^" + overlaySource + " / ' /proc/mounts"
	wantSameFiles(t, n.run(spec), want)
}

// A job can replace the workspace's directory, which a restart of its container would bind.
func TestWorkspaceOnHostIsNoLink(t *testing.T) {
	n := newNode(t)
	n.keepJobs = true
	job := n.newJob()
	n.runIn(job, jobSpec{Before: "cd /; mv " + Workspace + " /moved; ln -s /tmp " + Workspace})

	if info, err := os.Lstat(job.Workspace); err != nil || !info.IsDir() {
		t.Errorf("the source of the workspace's mount is %v, want a directory; error %v", info, err)
	}
}
