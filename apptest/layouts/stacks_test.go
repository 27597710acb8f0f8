package layouts

import (
	"fmt"
	"regexp"
	"runtime/pprof"
	"strings"
	"time"
)

// withStacksIfHung adds to the error of a step what the locations were doing when most of its patience was used up.
func withStacksIfHung(step func() error) error {
	stacks := make(chan string, 1)
	timer := time.AfterFunc(*patience*3/4, func() { stacks <- requestStacks() })
	err := step()
	if timer.Stop() || err == nil {
		return err
	}
	return fmt.Errorf("%w\ngoroutines of requests, calls and moves during the wait:\n%s", err, <-stacks)
}

var (
	ownFrame      = regexp.MustCompile(`selvedge/(?:\S+/)?(\S+)\+0x\w+\s+\S+:(\d+)`)
	relevantStack = regexp.MustCompile(`ServeHTTP|regionCall|setMove|setAdmin|\(\*delegator\)\.withMoveLock|Mutex\)\.R?Lock`)
)

// requestStacks returns a line for each group of equal stacks, because a whole dump would push the failure out of CI's log.
func requestStacks() string {
	const maxStacks, maxFrames = 25, 7
	var profile strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&profile, 1) // it writes to memory
	_, groups, _ := strings.Cut(profile.String(), "\n")
	var lines []string
	for stack := range strings.SplitSeq(groups, "\n\n") {
		if !relevantStack.MatchString(stack) {
			continue
		}
		var frames []string
		for _, frame := range ownFrame.FindAllStringSubmatch(stack, maxFrames) {
			frames = append(frames, frame[1]+":"+frame[2])
		}
		count, _, _ := strings.Cut(stack, " ")
		lines = append(lines, count+" × "+strings.Join(frames, " < "))
	}
	return strings.Join(lines[max(0, len(lines)-maxStacks):], "\n") // the rarest come last
}
