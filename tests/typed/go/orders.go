package main

import (
	"strconv"

	"quorate/typed"
)

type (
	order struct {
		Status string  `json:"status"`
		Total  int64   `json:"total"`
		Paid   bool    `json:"paid"`
		Code   *string `json:"code"`
	}
	orderArgs struct {
		routed
		ID int `json:"id"`
	}
	putOrderArgs struct {
		orderArgs
		Order order `json:"order"`
	}
	fillOrdersArgs struct {
		routed
		Start int `json:"start"`
		Count int `json:"count"`
	}
	ordersArgs struct {
		routed
		typed.PageRequest
	}
	byStatusArgs struct {
		routed
		Status *string `json:"status"`
		bounds[int64]
		typed.PageRequest
	}
	byPaidArgs struct {
		routed
		Paid bool `json:"paid"`
		typed.PageRequest
	}
	byCodeArgs struct {
		routed
		Code string `json:"code"`
	}
)

var (
	orders   = typed.NewTable[int, order](plugin, "orders")
	byStatus = typed.NewIndex(orders, "byStatus", "status", "total")
	byCode   = typed.NewUniqueIndex[string](orders, "byCode", "code")
	byPaid   = typed.NewIndex(orders, "byPaid", "paid")
)

var putOrder = typed.NewCommand(plugin, "putOrder", "Puts an order.",
	func(ctx *typed.Context, args putOrderArgs) (typed.None, error) {
		orders.Put(ctx, args.ID, args.Order)
		return typed.None{}, nil
	})

var deleteOrder = typed.NewCommand(plugin, "deleteOrder", "Deletes an order.",
	func(ctx *typed.Context, args orderArgs) (typed.None, error) {
		orders.Delete(ctx, args.ID)
		return typed.None{}, nil
	})

var fillOrders = typed.NewCommand(plugin, "fillOrders", "Puts orders.",
	func(ctx *typed.Context, args fillOrdersArgs) (typed.None, error) {
		for id := args.Start; id < args.Start+args.Count; id++ {
			code := "c" + strconv.Itoa(id)
			orders.Put(ctx, id, order{"s" + strconv.Itoa(id%10), int64(id), id%2 == 0, &code})
		}
		return typed.None{}, nil
	})

var listOrders = typed.NewQuery(plugin, "orders", "Returns a page of orders.",
	func(ctx *typed.QueryContext, args ordersArgs) (typed.Page[int, order], error) {
		return orders.Page(ctx, args.PageRequest)
	})

var ordersByStatus = typed.NewQuery(plugin, "ordersByStatus", "Returns a page of orders by status and total.",
	func(ctx *typed.QueryContext, args byStatusArgs) (typed.Page[int, order], error) {
		selected, status := byStatus.Range, ""
		if args.Status != nil {
			selected, status = byStatus.Prefix(*args.Status), *args.Status
		}
		selected = narrow(selected, args.bounds, func(total int64) []any { return []any{status, total} })
		return selected.Page(ctx, args.PageRequest)
	})

var ordersByPaid = typed.NewQuery(plugin, "ordersByPaid", "Returns a page of paid or unpaid orders.",
	func(ctx *typed.QueryContext, args byPaidArgs) (typed.Page[int, order], error) {
		return byPaid.Prefix(args.Paid).Page(ctx, args.PageRequest)
	})

var orderByCode = typed.NewQuery(plugin, "orderByCode", "Returns the order with a code.",
	func(ctx *typed.QueryContext, args byCodeArgs) (*order, error) {
		if row, found := byCode.Get(ctx, args.Code); found {
			return &row.Value, nil
		}
		return nil, nil
	})
