package netns

// This file examines a holder through /proc.

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

var (
	errExited = errors.New("the holder has exited")
	// errNotVisible is returned if narwhal is in another PID namespace than the engine, or if the engine's runtime uses
	// a sandbox or a virtual machine.
	errNotVisible = errors.New("narwhal cannot examine the engine's containers through /proc")
)

// process is the open /proc directory of a holder. It never refers to a later process with the same PID.
type process struct{ dir *os.File }

// openProcess opens the first process of the container with the given ID.
func openProcess(pid int, id string) (*process, error) {
	dir, err := os.Open("/proc/" + strconv.Itoa(pid))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNotVisible, err)
	}
	p := &process{dir}
	if cgroups, err := p.read("cgroup"); err != nil || !strings.Contains(cgroups, id) {
		p.close()
		return nil, errNotVisible
	}
	return p, nil
}

func (p *process) close() {
	if p != nil {
		_ = p.dir.Close()
	}
}

func (p *process) read(name string) (text string, err error) {
	conn, err := p.dir.SyscallConn()
	if err != nil {
		return "", err
	}
	var data []byte
	closed := conn.Control(func(fd uintptr) { data, err = os.ReadFile(fmt.Sprintf("/proc/self/fd/%d/%s", fd, name)) })
	return string(data), errors.Join(closed, err)
}

// readFiles returns the holder's networkFiles. Its host name shows that they are the container's.
func (p *process) readFiles(hostname string) (map[string][]byte, error) {
	files := make(map[string][]byte)
	for _, name := range networkFiles {
		text, err := p.read("root/etc/" + name)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errNotVisible, err)
		}
		files[name] = []byte(text)
	}
	if strings.TrimSpace(string(files["hostname"])) != hostname {
		return nil, errNotVisible
	}
	return files, nil
}

// usage holds the counters of a namespace that show what jobs have left in it.
type usage struct {
	// sockets counts the objects that can outlive their process: sockets that are still closing, connections in
	// TIME_WAIT, and IPv6 flow labels. A new namespace has the sockets of the engine's DNS server.
	sockets struct{ open, timeWait, flowLabels int }
	// sent counts the packets on all interfaces.
	sent struct{ ipv4, ipv6 int }
}

func (p *process) usage() (u usage, err error) {
	files := make(map[string]string)
	for _, name := range []string{"snmp6", "ip6_flowlabel", "snmp", "sockstat"} {
		files[name], err = p.read("net/" + name)
		missing := errors.Is(err, fs.ErrNotExist)
		switch {
		case missing && strings.Contains(name, "6"): // the kernel has no IPv6
		case missing, errors.Is(err, syscall.ESRCH):
			return u, errExited
		case err != nil:
			return u, err
		}
	}
	return parseUsage(files)
}

// parseUsage parses files of /proc/net, given by name.
func parseUsage(files map[string]string) (u usage, err error) {
	var errs [4]error
	u.sockets.open, errs[0] = numberAfter(files["sockstat"], "used")
	u.sockets.timeWait, errs[1] = numberAfter(files["sockstat"], "tw")
	u.sockets.flowLabels = strings.Count(files["ip6_flowlabel"], "\n")
	u.sent.ipv4, errs[2] = numberBelow(files["snmp"], "OutRequests")
	if files["snmp6"] != "" {
		u.sent.ipv6, errs[3] = numberAfter(files["snmp6"], "Ip6OutRequests")
	}
	if err := errors.Join(errs[:]...); err != nil {
		return u, fmt.Errorf("%w: %w", errNotVisible, err)
	}
	return u, nil
}

// numberAfter returns the number that follows a word.
func numberAfter(text, word string) (int, error) {
	words := strings.Fields(text)
	i := slices.Index(words, word)
	if i < 0 || i+1 == len(words) {
		return 0, fmt.Errorf("no counter %s", word)
	}
	return strconv.Atoi(words[i+1])
}

// numberBelow returns the number in the second line whose heading is in the first line.
func numberBelow(text, heading string) (int, error) {
	first, rest, _ := strings.Cut(text, "\n")
	i, numbers := slices.Index(strings.Fields(first), heading), strings.Fields(rest)
	if i < 0 || i >= len(numbers) {
		return 0, fmt.Errorf("no counter %s", heading)
	}
	return strconv.Atoi(numbers[i])
}
