package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	coordination "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

const nodes, accounts, account = "system:nodes", "system:serviceaccounts", "system:serviceaccount:default:"

// inform watches what a kubelet does: its pods, its Node, all Services, and single ConfigMaps.
func inform(client *kubernetes.Clientset, name string) {
	for _, it := range []struct{ resource, namespace, selector string }{
		{"pods", "", "spec.nodeName=" + name},
		{"nodes", "", "metadata.name=" + name},
		{"services", "", ""},
		{"configmaps", "default", "metadata.name=c0"},
		{"configmaps", "default", "metadata.name=c1"},
		{"configmaps", "default", "metadata.name=c2"},
	} {
		selector := fields.ParseSelectorOrDie(it.selector)
		source := cache.NewListWatchFromClient(client.CoreV1().RESTClient(), it.resource, it.namespace, selector)
		go cache.NewReflector(source, nil, cache.NewStore(cache.MetaNamespaceKeyFunc), 0).RunWithContext(ctx)
	}
}

// node runs informers, and renews its Lease every 10 s with five attempts of 10 s, as kubelet does.
func node(number int) {
	name := fmt.Sprint("n", number)
	client := connect("system:node:"+name, nodes, number, 0)
	leases, start := client.CoordinationV1().Leases("kube-node-lease"), sync.OnceFunc(func() { inform(client, name) })
	var known *coordination.Lease
	renew := func() (err error) {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		lease := known
		if lease == nil {
			if lease, err = leases.Get(ctx, name, meta.GetOptions{}); errors.IsNotFound(err) {
				lease = &coordination.Lease{ObjectMeta: named(name)}
			} else if err != nil {
				return err
			}
		}
		start()
		lease.Spec.RenewTime = &meta.MicroTime{Time: time.Now()}
		if lease, err = leases.Update(ctx, lease, meta.UpdateOptions{}); err == nil {
			known = lease
		} else if errors.IsConflict(err) {
			known = nil
		}
		return err
	}
	wait.JitterUntil(func() {
		for range 5 {
			if renew() == nil {
				return
			}
		}
	}, 10*time.Second, 0.04, true, nil)
}

// leader holds a lease with the default timing of controllers, and ends when it loses it, as they do.
func leader(number int) {
	name := fmt.Sprint("leader", number)
	leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta:  meta.ObjectMeta{Namespace: "default", Name: name},
			Client:     connect(account+name, accounts, spread(number), 5*time.Second).CoordinationV1(),
			LockConfig: resourcelock.ResourceLockConfig{Identity: name},
		},
		LeaseDuration: 15 * time.Second, RenewDeadline: 10 * time.Second, RetryPeriod: 2 * time.Second,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(context.Context) {},
			OnStoppedLeading: func() { report("lost", account+name) },
		},
	})
}

// spread places pods evenly on the hosts, so that an order by address does not favour them.
func spread(number int) int {
	return (2*number + 1) * *hosts / (2 * *count)
}

// writer starts writes at a fixed rate. Each has 5 s.
func writer(number int) {
	name := fmt.Sprint("writer", number)
	maps := connect(account+name, accounts, spread(number), 5*time.Second).CoreV1().ConfigMaps("kube-public")
	write := func() {
		object, patch := fmt.Sprint("c", rand.N(objects)), fmt.Appendf(nil, `{"data":{"at":"%d"}}`, time.Now().UnixNano())
		if _, err := maps.Patch(ctx, object, types.MergePatchType, patch, meta.PatchOptions{}); err != nil {
			report("write-failed", name, err)
		} else {
			report("written", name)
		}
	}
	write()
	for range time.Tick(*every) {
		go write()
	}
}

// lister lists all pods as JSON in a loop.
func lister(number int) {
	client := connect(account+"lister", accounts, number, 0).CoreV1().RESTClient()
	wait.Forever(func() {
		request := client.Get().Resource("pods").SetHeader("Accept", "application/json").SetHeader("Accept-Encoding", "gzip")
		if body, err := request.Stream(ctx); err == nil {
			_, _ = io.Copy(io.Discard, body)
			body.Close()
		}
	}, 100*time.Millisecond)
}
