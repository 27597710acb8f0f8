package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// cityOfCaller finds the server that holds the other end of a connection. The members of Selvedge and MongoDB have one
// address for all callers, and cannot choose the address that they call from.
func (l *lab) cityOfCaller(c net.Conn) (int, bool) {
	socket := socketBetween(c.RemoteAddr().(*net.TCPAddr).Port, c.LocalAddr().(*net.TCPAddr).Port)
	for city, pid := range l.pids() {
		files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
		if slices.ContainsFunc(files, func(file string) bool {
			target, err := os.Readlink(file)
			return err == nil && target == socket
		}) {
			return city, true
		}
	}
	return 0, false
}

// socketBetween returns the name of a socket in /proc, or nothing if it is closed.
func socketBetween(localPort, remotePort int) string {
	local, remote := fmt.Sprintf(":%04X", localPort), fmt.Sprintf(":%04X", remotePort)
	for range 3 { // the kernel can skip a line while other sockets close
		table, _ := os.ReadFile("/proc/net/tcp")
		for line := range strings.Lines(string(table)) {
			if f := strings.Fields(line); len(f) > 9 && strings.HasSuffix(f[1], local) && strings.HasSuffix(f[2], remote) && f[9] != "0" {
				return "socket:[" + f[9] + "]"
			}
		}
	}
	return ""
}

// processorTime adds up the servers and their children, including those that have ended.
func (l *lab) processorTime() (total time.Duration) {
	const tick = 10 * time.Millisecond // USER_HZ
	servers := l.pids()
	files, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil || len(text) == 0 {
			continue
		}
		stat := string(text)
		fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
		pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
		parent, _ := strconv.Atoi(fields[1])
		if !slices.Contains(servers[:], pid) && !slices.Contains(servers[:], parent) {
			continue
		}
		for _, field := range fields[11:15] { // utime, stime, cutime, cstime
			ticks, _ := strconv.Atoi(field)
			total += time.Duration(ticks) * tick
		}
	}
	return total
}
