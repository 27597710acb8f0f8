package check

import (
	"maps"
	"slices"
	"strings"
)

// In the simulation, all locations consume one shared subscription and commit a result for each message, in the form
// MESSAGE:OUTCOME:PAYLOAD:HANDLER. A handler that succeeds has the outcome "done", and also queues an outgoing request, as in a
// transactional outbox. A payload that ends with "!" is a poison message, which must end as a dead letter with the outcome "fault".

// HandledOnce checks exactly-once processing in the results that one location (site) shows. No message may have two results, and
// exactly the poison messages must be faults. At the end of a run, published lists all messages, and each must have a result.
func HandledOnce(r *Report, site string, results, published []string) {
	counts := map[string]int{}
	for _, result := range results {
		part := strings.SplitN(result, ":", 4)
		if counts[part[0]]++; counts[part[0]] == 2 {
			r.Fail(Delivery, site, "the message %s was handled twice, the second time by %s", part[0], part[3])
		}
		if (part[1] == "fault") != strings.HasSuffix(part[2], "!") {
			r.Fail(Delivery, site, "the message %s, which is %s, ended as %s", part[0], part[2], part[1])
		}
	}
	for _, message := range published {
		if counts[message] == 0 {
			r.Fail(Delivery, site, "the message %s was never handled", message)
		}
	}
}

// SentAsCommitted checks the outgoing requests at the end of a run. Every result that is not a fault needs at least one
// request, and every request needs a committed result. sent has a key for each result whose request was sent. Its value is
// false if the sender may have lost commits; that request then needs no result.
func SentAsCommitted(r *Report, site string, results []string, sent map[string]bool) {
	committed := map[string]bool{}
	for _, result := range results {
		committed[result] = true
		if _, wasSent := sent[result]; !wasSent && !strings.Contains(result, ":fault:") {
			r.Fail(Delivery, site, "the request of %s was never sent", result)
		}
	}
	for _, result := range slices.Sorted(maps.Keys(sent)) {
		if sent[result] && !committed[result] {
			r.Fail(Delivery, site, "a request was sent for %s, which was never committed", result)
		}
	}
}
