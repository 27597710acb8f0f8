// Package settest tests locations of several replica sets, whose machines run in the test's process.
package settest
