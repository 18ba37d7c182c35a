package cmd

import (
	"context"

	"github.com/google/nftables"

	"github.com/weirnet/weir/pkg/datapath/nft"
)

func listNftables(ctx context.Context) (string, error) { return nft.List(ctx, &nftables.Table{}, true) }
