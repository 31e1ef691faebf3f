package main

import (
	"fmt"
	"strings"

	core "k8s.io/api/core/v1"
	rbac "k8s.io/api/rbac/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/workqueue"
)

// The number of Services, and of ConfigMaps in each of two namespaces.
const objects = 40

func named(name ...any) meta.ObjectMeta {
	return meta.ObjectMeta{Name: fmt.Sprint(name...)}
}

// seed creates the objects that the other roles use, and spreads pods over 1,000 nodes.
func seed(pods int) {
	client, options := connect("admin", "system:masters", 0, 0), meta.CreateOptions{}
	api := client.CoreV1()
	must(client.RbacV1().ClusterRoleBindings().Create(ctx, &rbac.ClusterRoleBinding{
		ObjectMeta: named("swarm"),
		RoleRef:    rbac.RoleRef{Kind: "ClusterRole", Name: "cluster-admin"},
		Subjects:   []rbac.Subject{{Kind: "Group", Name: nodes}, {Kind: "Group", Name: accounts}},
	}, options))
	must(api.ServiceAccounts("default").Create(ctx, &core.ServiceAccount{ObjectMeta: named("default")}, options))
	for number := range objects {
		for _, namespace := range []string{"default", "kube-public"} {
			must(api.ConfigMaps(namespace).Create(ctx, &core.ConfigMap{ObjectMeta: named("c", number)}, options))
		}
		spec := core.ServiceSpec{ClusterIP: "None", Ports: []core.ServicePort{{Port: 80}}}
		must(api.Services("default").Create(ctx, &core.Service{ObjectMeta: named("s", number), Spec: spec}, options))
	}
	container := core.Container{Name: "a", Image: "a"}
	for number := range 30 {
		container.Env = append(container.Env, core.EnvVar{Name: fmt.Sprint("SETTING_", number), Value: strings.Repeat("v", 30)})
	}
	workqueue.ParallelizeUntil(ctx, 16, pods, func(number int) {
		spec := core.PodSpec{NodeName: fmt.Sprint("n", number%1000), Containers: []core.Container{container}}
		must(api.Pods("default").Create(ctx, &core.Pod{ObjectMeta: named("p", number), Spec: spec}, options))
	})
}
