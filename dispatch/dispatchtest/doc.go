// Package dispatchtest is the suite that every gateway passes. It checks that a command means the same through every protocol, and
// wherever its data is.
//
// A gateway supplies a Client. Run sends the same scripts in each place: an arrangement of a fabric, its regions and the machine that
// the client is connected to. It compares results, refusals, audit entries and usage with what the scripts state. Each place has a planet
// of its own, in virtual time. So the test's package calls testnet.Main, and a Client connects with testnet.Dial.
//
// Further cases inject a fault, such as a lost reply or a takeover. Some run once more with a mutant: a mistake, planted at a seam, that
// the case must catch.
//
// The suite does not check the syntax of a protocol, or the options that only one protocol has.
package dispatchtest
