package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"testing"
	"time"
	"unsafe"

	"github.com/chromedp/chromedp"
	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/internal/testing/needs"
)

// browserLauncher is the name under which the test binary calls execBrowser.
const browserLauncher = "browser-launcher"

// execBrowser replaces this process with the browser, and hides the host's network interfaces from it. Chromium aborts
// pending connections if an address changes, which each container of a parallel test causes. It has no flag for that.
func execBrowser(args []string) error {
	runtime.LockOSThread() // the filter and the signal belong to a thread

	if err := denyNetlink(); err != nil {
		return err
	}
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0); err != nil {
		return fmt.Errorf("set the parent-death signal: %w", err)
	}
	return unix.Exec(args[0], args, os.Environ())
}

// denyNetlink makes the creation of netlink sockets fail for this thread and the processes that it starts.
func denyNetlink() error {
	const (
		load        = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS
		jumpIfEqual = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K

		numberOffset        = 0 // in struct seccomp_data
		firstArgumentOffset = 16
	)
	filter := []unix.SockFilter{
		{Code: load, K: numberOffset},
		{Code: jumpIfEqual, K: unix.SYS_SOCKET, Jf: 3},
		{Code: load, K: firstArgumentOffset},
		{Code: jumpIfEqual, K: unix.AF_NETLINK, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EAFNOSUPPORT)},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}

	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("set no_new_privs: %w", err)
	}
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(program)))
	if errno != 0 {
		return fmt.Errorf("install the seccomp filter: %w", errno)
	}
	return nil
}

func TestBrowserIgnoresAddressChanges(t *testing.T) {
	t.Parallel()
	needs.Root(t)
	needs.Packages(t, "network")

	var mu sync.Mutex
	changeAddresses := func() {
		mu.Lock()
		defer mu.Unlock()

		for _, verb := range []string{"add", "delete"} {
			cmd := exec.CommandContext(context.WithoutCancel(t.Context()), "ip", "addr", verb, "127.255.255.254/32", "dev", "lo")
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("ip addr %s: %v: %s", verb, err, out)
			}
		}
		<-time.After(time.Second) // a browser that sees the change aborts the handshake meanwhile
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "loaded")
	}))
	server.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		changeAddresses()
		return nil, nil
	}}
	server.StartTLS()
	t.Cleanup(server.Close)

	b := newBrowserTab(t, chromedp.IgnoreCertErrors)
	b.do(chromedp.Navigate(server.URL))
	b.await("the page", `document.body.innerText === "loaded"`)
}
