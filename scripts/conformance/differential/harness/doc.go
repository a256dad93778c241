// Package harness runs the same scenarios against a real server and against Flotilla, and compares what a client
// observes.
//
// A scenario is a list of steps. A Session runs each step through a third-party client, and returns what the client saw
// as lines of text. Each server has a package that supplies a Suite, and calls Run from one test.
//
// Run has two modes:
//
//   - By default it replays the golden traces in testdata/*.txt against Flotilla. No real server is needed.
//   - With -real it starts the real server, checks that the golden traces still are its answers, and compares -seeds
//     generated scenarios. It shrinks each difference to a short scenario. With -update it rewrites the traces.
//
// A difference is either fixed, or entered in the suite's differences.yaml. The tables of differences in the manual are
// generated from that list.
package harness
