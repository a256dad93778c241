// Command release builds what a release distributes. docs/start/install.md describes the files.
package main

import (
	"errors"
	"fmt"
	"os"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) > 0 {
		switch args[0] {
		case "build":
			return buildCommand(args[1:])
		case "image":
			return imageCommand(args[1:])
		}
	}
	return errors.New("usage: release build|image [flags]; -h lists the flags")
}
