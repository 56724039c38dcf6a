// This program reads the commands of doc.go, and answers them. It is built with one of the other files.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"time"
)

const pollTime = 200 * time.Millisecond

var (
	servers = strings.Split(os.Args[1], ",")
	ctx     = context.Background()
)

func main() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		answer(strings.Fields(lines.Text()))
	}
}

func answer(words []string) {
	defer func() {
		if reason := recover(); reason != nil {
			fmt.Printf("failed %q\n", fmt.Sprint(reason))
		}
	}()
	fmt.Println("ok", strings.Join(run(words[0], words[1:]), " "))
}

// check lets the command fail.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
