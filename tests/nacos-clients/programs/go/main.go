// Acceptance test with nacos-sdk-go. Arguments: the servers, a cache directory.
package main

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nacos-group/nacos-sdk-go/v2/clients"
	"github.com/nacos-group/nacos-sdk-go/v2/common/constant"
	"github.com/nacos-group/nacos-sdk-go/v2/model"
	"github.com/nacos-group/nacos-sdk-go/v2/vo"

	"nacosclient/write"
)

const timeout = 120 * time.Second

func check(description string, ok bool, err error) {
	if err != nil || !ok {
		panic(fmt.Sprintf("%s: %v %v", description, ok, err))
	}
}

// until polls a condition until it holds. The timeout only stops a test that would hang.
func until(description string, condition func() bool) {
	for end := time.Now().Add(timeout); !condition(); time.Sleep(300 * time.Millisecond) {
		if time.Now().After(end) {
			panic("timed out waiting until " + description)
		}
	}
}

func main() {
	directory := os.Args[2]
	var servers []constant.ServerConfig
	for _, server := range strings.Split(os.Args[1], ",") {
		host, port, err := net.SplitHostPort(server)
		check("the server's address", true, err)
		number, err := strconv.ParseUint(port, 10, 16)
		check("the server's port", true, err)
		servers = append(servers, *constant.NewServerConfig(host, number))
	}
	config := constant.NewClientConfig(
		constant.WithTimeoutMs(60_000), constant.WithNotLoadCacheAtStart(true), constant.WithUpdateCacheWhenEmpty(true),
		constant.WithLogDir(directory), constant.WithCacheDir(directory), constant.WithLogLevel("warn"))
	param := vo.NacosClientParam{ClientConfig: config, ServerConfigs: servers}
	configs(param)
	naming(param)
	surviveRestarts(param)
	fmt.Println("accepted")
}

func configs(param vo.NacosClientParam) {
	client, err := clients.NewConfigClient(param)
	check("a config client", true, err)
	app := vo.ConfigParam{DataId: "go.json", Group: "clients", Content: `{"a":1}`}
	publish := func() (bool, error) { return client.PublishConfig(app) }
	write.Within(timeout, "publish", publish)
	content, err := client.GetConfig(vo.ConfigParam{DataId: "go.json", Group: "clients"})
	check("get "+content, content == app.Content, err)
	content, err = client.GetConfig(vo.ConfigParam{DataId: "unknown", Group: "clients"})
	check("get an unknown config", content == "", err)
	var received atomic.Bool
	err = client.ListenConfig(vo.ConfigParam{DataId: "go.json", Group: "clients",
		OnChange: func(_, _, _, data string) { received.CompareAndSwap(false, data == "2") }})
	check("listen", true, err)
	app.Content = "2"
	write.Within(timeout, "publish again", publish)
	until("the listener is notified", received.Load)
	page, err := client.SearchConfig(vo.SearchConfigParam{Search: "accurate", DataId: "go.json", Group: "clients", PageNo: 1, PageSize: 10})
	check("search", err == nil && page.TotalCount == 1 && page.PageItems[0].Content == "2", err)
	write.Within(timeout, "delete", func() (bool, error) {
		return client.DeleteConfig(vo.ConfigParam{DataId: "go.json", Group: "clients"})
	})
	client.CloseClient()
}

func naming(param vo.NacosClientParam) {
	client, err := clients.NewNamingClient(param)
	check("a naming client", true, err)
	check("the server is healthy", client.ServerHealthy(), nil)
	register := func(service string, port uint64, ephemeral bool) {
		ok, err := client.RegisterInstance(vo.RegisterInstanceParam{Ip: "127.0.0.1", Port: port, ServiceName: service,
			GroupName: "clients", Weight: 10, Enable: true, Healthy: true, Ephemeral: ephemeral})
		check("register", ok, err)
	}
	register("go", 80, true)
	var seen atomic.Int64
	err = client.Subscribe(&vo.SubscribeParam{ServiceName: "go", GroupName: "clients",
		SubscribeCallback: func(instances []model.Instance, err error) {
			for _, instance := range instances {
				seen.Store(int64(instance.Port))
			}
		}})
	check("subscribe", true, err)
	until("the first instance is seen", func() bool { return seen.Load() == 80 })
	register("go", 81, true)
	until("the second instance is seen", func() bool { return seen.Load() == 81 })
	instances, err := client.SelectInstances(vo.SelectInstancesParam{ServiceName: "go", GroupName: "clients", HealthyOnly: true})
	check("select", len(instances) == 1, err)
	services, err := client.GetAllServicesInfo(vo.GetAllServiceInfoParam{GroupName: "clients", PageNo: 1, PageSize: 10})
	check("services", services.Count >= 1, err)
	ok, err := client.DeregisterInstance(vo.DeregisterInstanceParam{Ip: "127.0.0.1", Port: 81, ServiceName: "go", GroupName: "clients", Ephemeral: true})
	check("deregister", ok, err)
	register("go-persistent", 80, false)
	instances, err = client.SelectAllInstances(vo.SelectAllInstancesParam{ServiceName: "go-persistent", GroupName: "clients"})
	check("the persistent instance", len(instances) == 1 && !instances[0].Ephemeral, err)
	client.CloseClient()
}

// surviveRestarts stays connected while the test restarts each server in turn, and publishes after each restart.
func surviveRestarts(param vo.NacosClientParam) {
	naming, err := clients.NewNamingClient(param)
	check("a naming client", true, err)
	ok, err := naming.RegisterInstance(vo.RegisterInstanceParam{Ip: "127.0.0.1", Port: 80, ServiceName: "go-stays",
		GroupName: "clients", Weight: 10, Enable: true, Healthy: true, Ephemeral: true})
	check("register", ok, err)
	configs, err := clients.NewConfigClient(param)
	check("a config client", true, err)
	var received atomic.Bool
	err = configs.ListenConfig(vo.ConfigParam{DataId: "go-stays", Group: "clients",
		OnChange: func(_, _, _, data string) {
			fmt.Println("hears", data)
			received.CompareAndSwap(false, data == "on")
		}})
	check("listen", true, err)
	fmt.Println("stays")
	until("the listener receives the final update", received.Load)
	until("the instance is listed", func() bool {
		instances, err := naming.SelectAllInstances(vo.SelectAllInstancesParam{ServiceName: "go-stays", GroupName: "clients"})
		return err == nil && len(instances) == 1
	})
	naming.CloseClient()
	configs.CloseClient()
}
