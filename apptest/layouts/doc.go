// Package layouts tests that a program gives the same answers on plain, sharded and placed collections.
//
// A seed generates a program of HTTP requests in a few areas, such as queries and feeds. It runs on a plain fabric, and then on each
// layout, as one session that changes its location with every step. Answers must be equal apart from the prefixes of keys, the order
// that follows from those prefixes, revisions and the wording of errors.
//
// Two refusals are allowed, and the test predicts them from the keys of a step. A request that a policy forbids must be refused, and is
// repeated at a member. A transaction that writes two scopes is repeated as one transaction for each row. So the layouts keep the same
// data, and a refused write that took effect shows as a difference.
//
// Some layouts have edition 1 and some edition 2, unless -edition chooses one for all. A program has the same answers in both.
//
// The layouts with several replica sets send no session token, and move their scopes between the steps.
//
// Each layout plays the seeds at its own pace. With -v the test prints differences and progress as they happen, and at the end its
// slowest steps and its counts of answers and refusals. All times are virtual.
//
//	go test ./apptest/layouts -run SameAnswers -v -seed 17 -seeds 1 -layouts forward,machines -areas queries,moves -steps
//
// A new layout is a row of allLayouts, and a new area a row of allAreas. Cuts and crashes are left to sim and dispatch/dispatchtest.
package layouts
