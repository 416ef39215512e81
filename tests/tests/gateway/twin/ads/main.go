// A control plane built on go-control-plane. It serves Envoy's resources over ADS, in the full and the delta form.
//
// Usage: ads ADDRESS. Each line of standard input is a DiscoveryResponse in JSON, with all resources.
package main

import (
	"bufio"
	"context"
	"log"
	"net"
	"os"
	"strconv"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/envoyproxy/go-control-plane/pkg/cache/types"
	"github.com/envoyproxy/go-control-plane/pkg/cache/v3"
	"github.com/envoyproxy/go-control-plane/pkg/server/v3"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"

	// The types that the resources may name.
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_mutation/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_to_metadata/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/lua/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/set_filter_state/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/wasm/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/http/original_ip_detection/custom_header/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
)

// oneGroup gives each Envoy the same resources.
type oneGroup struct{}

func (oneGroup) ID(*core.Node) string { return "" }

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func parse(line []byte) map[string][]types.Resource {
	var response discovery.DiscoveryResponse
	if err := protojson.Unmarshal(line, &response); err != nil {
		log.Fatal(err)
	}

	byType := map[string][]types.Resource{}
	for _, resource := range response.Resources {
		byType[resource.TypeUrl] = append(byType[resource.TypeUrl], must(resource.UnmarshalNew()))
	}
	return byType
}

func main() {
	ctx := context.Background()
	snapshots := cache.NewSnapshotCache(false, oneGroup{}, nil)
	service := grpc.NewServer()
	discovery.RegisterAggregatedDiscoveryServiceServer(service, server.NewServer(ctx, snapshots, nil))
	go service.Serve(must(net.Listen("tcp", os.Args[1])))

	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 1<<24)
	for version := os.Getpid() * 1000; lines.Scan(); version++ {
		snapshot := must(cache.NewSnapshot(strconv.Itoa(version), parse(lines.Bytes())))
		if err := snapshots.SetSnapshot(ctx, "", snapshot); err != nil {
			log.Fatal(err)
		}
	}
}
