package testcluster

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/fsm"
)

// NumberedLinesScript returns a shell script that prints "0 0" when it is ready, and waits until startFile exists.
// It then prints the given number of lines at the given rate. Each line has its number, starting at 1, and the
// uptime.
func NumberedLinesScript(startFile string, lines, perSecond int) string {
	return strings.NewReplacer("SIGN", "'"+startFile+"'", "LINES", strconv.Itoa(lines), "SECOND", strconv.Itoa(perSecond)).Replace(`
echo 0 0
while [ ! -e SIGN ]; do sleep 0.05; done
now() { read up rest < /proc/uptime; now=${up%.*}${up#*.}; }
now; began=$now; i=0
while [ $i -lt LINES ]; do
  now; due=$(( (now - began) * SECOND / 100 )); [ $due -lt LINES ] || due=LINES
  while [ $i -lt $due ]; do i=$((i+1)); echo $i $up; done
  sleep 0.01
done`)
}

// UptimeMillis returns the host's uptime in milliseconds. It is the same in all containers. /proc/uptime truncates
// it to hundredths of a second, so a latency measured against that file is up to 10 ms too high.
func UptimeMillis() float64 {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		panic(err) // Linux always has this clock
	}
	return float64(t.Nano()) / 1e6
}

// LogFollower follows the log of a NumberedLinesScript in the same way as the web UI: it requests HTML, and resumes
// from its last position after a disconnect.
type LogFollower struct {
	Node            *Node
	Job             fsm.JobID
	DisconnectAfter int // if not 0, disconnect once after this many lines

	OnReady func()           // called when the script is ready
	OnLine  func(ms float64) // called with the latency of each line

	Lines int // number of consecutive lines received

	lastEventID string // attempt/offset, the position to resume from
}

var (
	errEnd        = errors.New("end of log")
	errDisconnect = errors.New("deliberate disconnect")
)

// Follow reads the log until the job ends. It returns an error if a line is missing, repeated or out of order.
func (f *LogFollower) Follow(ctx context.Context) error {
	c := &http.Client{Transport: &http.Transport{DisableCompression: true}}
	defer c.CloseIdleConnections()
	for {
		err := f.read(ctx, c)
		switch {
		case errors.Is(err, errEnd):
			return nil
		case !errors.Is(err, errDisconnect):
			return fmt.Errorf("follow %s at %s: %w", f.Job, f.Node.Name, err)
		}
	}
}

func (f *LogFollower) read(ctx context.Context, c *http.Client) error {
	target := fmt.Sprintf("%s/api/v1/jobs/%s/logs/stream?format=html", f.Node.API, f.Job)
	if attempt, offset, ok := strings.Cut(f.lastEventID, "/"); ok {
		target += "&attempt=" + attempt + "&offset=" + offset
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+f.Node.Token)
	resp, err := c.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	scan := bufio.NewScanner(resp.Body)
	event, id := "", ""
	for scan.Scan() {
		field, value, _ := bytes.Cut(scan.Bytes(), []byte(": "))
		switch string(field) {
		case "id":
			id = string(value)
		case "event":
			event = string(value)
		case "data":
			f.lastEventID = id
			if err := f.handleEvent(event, value); err != nil {
				return err
			}
		}
	}
	return errors.Join(errors.New("the stream ended unexpectedly"), scan.Err())
}

// handleEvent avoids decoding JSON, because a benchmark receives 200,000 lines a second.
func (f *LogFollower) handleEvent(event string, data []byte) error {
	switch event {
	case "end":
		return errEnd
	case "problem":
		return errors.New(string(data))
	case "line":
	default:
		return nil
	}
	_, text, ok := bytes.Cut(data, []byte(`"html":"`))
	text, _, _ = bytes.Cut(text, []byte{'"'})
	number, printed, _ := bytes.Cut(text, []byte{' '})
	if !ok || bytes.Contains(data, []byte(`"step":-1,`)) { // a message from narwhal, not from the step
		return nil
	}
	n, err := strconv.Atoi(string(number))
	if err != nil {
		return fmt.Errorf("line %d is followed by %s: %w", f.Lines, data, err)
	}
	if n == 0 {
		f.OnReady()
		return nil
	}
	if n != f.Lines+1 {
		return fmt.Errorf("line %d is followed by line %d", f.Lines, n)
	}
	f.Lines = n
	at, err := strconv.ParseFloat(string(printed), 64)
	if err != nil {
		return fmt.Errorf("line %d: %w", n, err)
	}
	f.OnLine(UptimeMillis() - at*1e3)
	if n == f.DisconnectAfter {
		return errDisconnect
	}
	return nil
}
