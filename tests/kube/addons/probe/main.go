// Probe logs what a pod sees, one line per attempt: TIME NODE CLIENT ok|fail|leads|lost [DETAIL].
//
// Clients that end in -svc use the 'kubernetes' Service, and those in -vip the URL in $VIP. Each keeps a connection of
// its own, as separate controllers do.
package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

const (
	namespace = "probe"
	service   = "web.default.svc.cluster.local."
	timeout   = 5 * time.Second
)

var node = os.Getenv("NODE")

func report(client string, words ...any) {
	fmt.Printf("%.3f %s %s %s", float64(time.Now().UnixMilli())/1000, node, client, fmt.Sprintln(words...))
}

func connect(host string, limit time.Duration) *kubernetes.Clientset {
	config, err := rest.InClusterConfig()
	if err != nil {
		panic(err)
	}
	if host != "" {
		config.Host = host
	}
	config.QPS, config.Timeout, config.ContentType = -1, limit, runtime.ContentTypeProtobuf
	// client-go's own values. Without a dialer, all clients would share one connection.
	config.Dial = (&net.Dialer{Timeout: 30 * time.Second, KeepAlive: 30 * time.Second}).DialContext
	return kubernetes.NewForConfigOrDie(config)
}

// repeat starts an attempt twice a second, whether or not the last one has ended.
func repeat(client string, attempt func(context.Context) error) {
	for range time.Tick(500 * time.Millisecond) {
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			if err := attempt(ctx); err != nil {
				report(client, "fail", err)
			} else {
				report(client, "ok")
			}
		}()
	}
}

func write(client, host string) {
	maps := connect(host, 0).CoreV1().ConfigMaps(namespace)
	var count atomic.Uint32
	repeat(client, func(ctx context.Context) error {
		// Overlapping writes to one object would conflict, and their retries would prolong a stall.
		name := fmt.Sprintf("%s-%s-%d", client, node, count.Add(1)%16)
		next := &core.ConfigMap{ObjectMeta: meta.ObjectMeta{Name: name}, Data: map[string]string{"at": time.Now().String()}}
		// A plain update costs the API server much less than server-side apply.
		_, err := maps.Update(ctx, next, meta.UpdateOptions{})
		if errors.IsNotFound(err) {
			_, err = maps.Create(ctx, next, meta.CreateOptions{})
		}
		return err
	})
}

// watch only listens, as kube-proxy and CoreDNS do.
func watch(client, host string) {
	source := cache.NewListWatchFromClient(connect(host, 0).CoreV1().RESTClient(), "configmaps", namespace, fields.Everything())
	var last time.Time
	_, informer := cache.NewInformerWithOptions(cache.InformerOptions{
		ListerWatcher: source,
		ObjectType:    &core.ConfigMap{},
		Handler: cache.ResourceEventHandlerFuncs{UpdateFunc: func(_, _ any) {
			if time.Since(last) > 300*time.Millisecond {
				last = time.Now()
				report(client, "ok")
			}
		}},
	})
	informer.RunWithContext(context.Background())
}

// lead holds a lease with controller-runtime's timing. A real controller exits where this one logs "lost".
func lead(client, host string) {
	for {
		leaderelection.RunOrDie(context.Background(), leaderelection.LeaderElectionConfig{
			Lock: &resourcelock.LeaseLock{
				LeaseMeta:  meta.ObjectMeta{Name: client + "-" + node, Namespace: namespace},
				Client:     connect(host, timeout).CoordinationV1(),
				LockConfig: resourcelock.ResourceLockConfig{Identity: node},
			},
			LeaseDuration: 15 * time.Second,
			RenewDeadline: 10 * time.Second,
			RetryPeriod:   2 * time.Second,
			Callbacks: leaderelection.LeaderCallbacks{
				OnStartedLeading: func(context.Context) { report(client, "leads") },
				OnStoppedLeading: func() { report(client, "lost") },
			},
		})
	}
}

func main() {
	for route, host := range map[string]string{"svc": "", "vip": os.Getenv("VIP")} {
		go write("write-"+route, host)
		go watch("watch-"+route, host)
		go lead("lead-"+route, host)
	}
	go lead("lead2-svc", "")
	go lead("lead3-svc", "")
	go repeat("dns", func(ctx context.Context) error {
		_, err := (&net.Resolver{}).LookupIP(ctx, "ip4", service)
		return err
	})
	web := &http.Client{Timeout: timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	go repeat("web", func(context.Context) error {
		answer, err := web.Get("http://" + service + "/hostname")
		if err != nil {
			return err
		}
		return answer.Body.Close()
	})
	time.Sleep(24 * time.Hour)
}
