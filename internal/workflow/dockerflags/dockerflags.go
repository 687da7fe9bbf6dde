// Package dockerflags parses the options and ports of a workflow's containers, which are arguments of "docker create".
// The planner and the importer share it.
//
// Invariant: every word of the text is in the result, so that the caller can reject what it does not support.
//
// Start reading at Parse.
package dockerflags

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Flag is an option. Name is the long form, such as "--user". The value of a switch is "true" unless it has one.
type Flag struct{ Name, Value string }

var (
	longNames = map[string]string{
		"-e": "--env", "-h": "--hostname", "-i": "--interactive", "-it": "--tty", "-l": "--label", "-m": "--memory",
		"-p": "--publish", "-t": "--tty", "-u": "--user", "-v": "--volume", "-w": "--workdir",
	}
	switches = []string{"--init", "--interactive", "--no-healthcheck", "--privileged", "--read-only", "--rm", "--tty"}
)

// Parse splits the options of a container. It also returns the flags if there is an error.
func Parse(text string) (flags []Flag, err error) {
	words, err := Words(text)
	for i := 0; i < len(words); i++ {
		name, value, inline := strings.Cut(words[i], "=")
		switch name = cmp.Or(longNames[name], name); {
		case inline:
		case slices.Contains(switches, name):
			value = "true"
		case i+1 < len(words):
			i, value = i+1, words[i+1]
		}
		flags = append(flags, Flag{name, value})
	}
	return flags, err
}

// Words splits arguments at spaces outside quotes. It also returns the words if there is an error.
func Words(s string) (words []string, err error) {
	var word []byte
	var quote byte
	for i := 0; i <= len(s); i++ {
		switch {
		case i == len(s), quote == 0 && s[i] <= ' ':
			if word != nil {
				words, word = append(words, string(word)), nil
			}
		case s[i] == '\\' && i+1 < len(s) && s[i+1] == '"':
			i, word = i+1, append(word, '"')
		case s[i] == quote:
			quote = 0
		case quote == 0 && (s[i] == '"' || s[i] == '\''):
			quote, word = s[i], append([]byte{}, word...)
		default:
			word = append(word, s[i])
		}
	}
	if quote != 0 {
		return words, errors.New("a quote is not closed")
	}
	return words, nil
}

// Port is a published port. Host is 0 for any free port.
type Port struct {
	Host, Container int
	UDP             bool
}

// maxRange limits the ports of one range.
const maxRange = 64

// String returns p in the form that ParsePorts reads.
func (p Port) String() string {
	text := strconv.Itoa(p.Container)
	if p.Host != 0 {
		text = strconv.Itoa(p.Host) + ":" + text
	}
	if p.UDP {
		text += "/udp"
	}
	return text
}

// ParsePorts parses [[ADDRESS:]HOST:]CONTAINER[/PROTOCOL], where both ports may be ranges. It drops the address.
func ParsePorts(text string) (ports []Port, err error) {
	mapping, protocol, _ := strings.Cut(text, "/")
	parts := strings.Split(":"+mapping, ":")
	first, last, ok := parseRange(parts[len(parts)-1])
	host, lastHost, hostOK := parseRange(cmp.Or(parts[len(parts)-2], "0"))
	switch {
	case !ok || !hostOK || first == 0 || host != 0 && lastHost-host != last-first:
		return nil, fmt.Errorf("invalid port %.60q; write 5432, 5432:5432 or 8000-8009:8000-8009", text)
	case !slices.Contains([]string{"", "tcp", "udp"}, protocol):
		return nil, fmt.Errorf("invalid port %.60q; the protocol must be tcp or udp", text)
	case last-first >= maxRange:
		return nil, fmt.Errorf("the range %.60q has more than %d ports", text, maxRange)
	}
	for n := first; n <= last; n++ {
		p := Port{Container: n, UDP: protocol == "udp"}
		if host != 0 {
			p.Host = host + n - first
		}
		ports = append(ports, p)
	}
	return ports, nil
}

func parseRange(text string) (first, last int, ok bool) {
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	a, errA := strconv.ParseUint(from, 10, 16)
	b, errB := strconv.ParseUint(to, 10, 16)
	return int(a), int(b), errA == nil && errB == nil && a <= b
}
