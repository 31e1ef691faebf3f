// Imitates the API clients of a cluster with unmodified client-go, for tests/benches/moves.
//
// Each line of its output is an event: the Unix time, the kind, the subject, and sometimes a cause.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"time"
)

var (
	server = flag.String("server", "", "the URL of the API")
	pki    = flag.String("pki", "", "the folder with ca.crt and ca.key")
	count  = flag.Int("n", 1, "the number of clients, or of pods to seed")
	hosts  = flag.Int("hosts", 1, "the number of source addresses in 10.30.0.0/16 that the clients share")
	ramp   = flag.Duration("ramp", 0, "the time over which the clients start")
	every  = flag.Duration("every", 200*time.Millisecond, "the time between two writes of a writer")
	ctx    = context.Background()
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func report(kind, subject string, cause ...any) {
	fmt.Printf("%.4f %s %s %q\n", float64(time.Now().UnixMicro())/1e6, kind, subject, fmt.Sprint(cause...))
}

func main() {
	flag.Parse()
	if flag.Arg(0) == "seed" {
		seed(*count)
		return
	}
	role := map[string]func(int){"nodes": node, "leaders": leader, "writers": writer, "listers": lister}[flag.Arg(0)]
	if role == nil {
		log.Fatal("usage: swarm FLAGS seed|nodes|leaders|writers|listers")
	}
	for number := range *count {
		time.AfterFunc(*ramp*time.Duration(number)/time.Duration(*count), func() { role(number) })
	}
	select {}
}
