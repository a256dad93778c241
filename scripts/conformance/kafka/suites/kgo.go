package main

import (
	"fmt"
	"time"
)

// kgoParts are the tests of franz-go's package kgo. Those without a cluster run too: they are part of the package.
func kgoParts(records int) []part {
	env := func(seeds string) []string {
		return []string{"KGO_SEEDS=" + seeds, "KGO_TEST_RF=3",
			"KGO_TEST_MAX_TOPIC_PARTS=7", fmt.Sprint("KGO_TEST_RECORDS=", records)}
	}
	const module, pkg = "github.com/twmb/franz-go", "./pkg/kgo"
	const large = "TestTxnEtl|TestGroupETL|TestShareGroupETL"
	return []part{
		{name: "kgo", module: module, pkg: pkg, run: ".", skip: large, timeout: 8 * time.Minute, env: env,
			must: expected{"Test848RegexBrokerResolves": "a regular expression does not match __consumer_offsets"}},
		{name: "kgo, extract, transform and load", module: module, pkg: pkg, run: large, timeout: 15 * time.Minute, env: env},
	}
}
