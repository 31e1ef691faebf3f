// A client-go client for benchmarks. It keeps one HTTP/2 connection, and alternates reads and writes until its standard
// input ends.
//
// Its first line is the address of the API server that it reached. Each further line is one request: its start and end
// in microseconds since that first line, its method, and "ok" or the error.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/rest"
)

func connect(config *rest.Config) (*rest.RESTClient, string, error) {
	config.NegotiatedSerializer = serializer.NewCodecFactory(runtime.NewScheme()).WithoutConversion()
	client, err := rest.UnversionedRESTClientFor(config)
	if err != nil {
		return nil, "", err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	answer, err := client.Get().AbsPath("/api").DoRaw(ctx)
	if err != nil {
		return nil, "", err
	}
	var versions metav1.APIVersions
	if err := json.Unmarshal(answer, &versions); err != nil {
		return nil, "", err
	}
	return client, versions.ServerAddressByClientCIDRs[0].ServerAddress, nil
}

// request returns the method and request of this number. Each write has its own object, so that none waits for another.
func request(client *rest.RESTClient, number int) (string, *rest.Request) {
	if number%2 == 0 {
		return "GET", client.Get().AbsPath("/api/v1/namespaces/default")
	}
	object := fmt.Appendf(nil, `{"metadata":{"name":"written-%d-%d"}}`, time.Now().UnixNano(), number)
	return "POST", client.Post().AbsPath("/api/v1/namespaces/kube-public/configmaps").SetHeader("Content-Type", "application/json").Body(object)
}

func main() {
	config := &rest.Config{QPS: -1}
	flag.StringVar(&config.Host, "server", "", "the URL of the API")
	flag.StringVar(&config.CAFile, "ca", "", "the file with the API servers' CA")
	flag.StringVar(&config.BearerToken, "token", "", "the client's token")
	every := flag.Duration("every", 40*time.Millisecond, "the time between two requests")
	irregular := flag.Bool("irregular", false, "draw those times at random, with that mean")
	limit := flag.Duration("limit", 500*time.Millisecond, "the time after which a request has failed")
	flag.Parse()
	client, server, err := connect(config)
	if err != nil {
		log.Fatal(err)
	}
	running, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	fmt.Println(server)
	var requests sync.WaitGroup
	start := time.Now()
	for number, next := 0, start; running.Err() == nil; number++ {
		requests.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), *limit)
			defer cancel()
			method, request := request(client, number)
			begun, outcome := time.Since(start), "ok"
			if _, err := request.DoRaw(ctx); err != nil {
				outcome = strings.ReplaceAll(err.Error(), "\n", " ")
			}
			fmt.Println(begun.Microseconds(), time.Since(start).Microseconds(), method, outcome)
		})
		pause := *every
		if *irregular {
			pause = time.Duration(rand.ExpFloat64() * float64(pause))
		}
		next = next.Add(pause)
		time.Sleep(time.Until(next))
	}
	requests.Wait()
}
