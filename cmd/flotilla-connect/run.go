package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/mattn/go-isatty"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/flotilla-mqtt/flotilla/internal/connect/service"
)

// serve is the command run.
func (a *app) serve(ctx context.Context, files []string) error {
	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP)
	defer signal.Stop(hangup)
	a.loader.Files = files
	s, err := service.New(&a.loader, newLogger(a.errOut))
	if err != nil {
		return usage(err)
	}
	return s.Run(ctx, hangup)
}

// newLogger writes lines for people to a terminal, and else JSON with the keys of a node's log.
func newLogger(w escaper) *zap.Logger {
	const linesPerSecond = 50 // of one kind
	format := zap.NewProductionEncoderConfig()
	format.EncodeTime = zapcore.TimeEncoderOfLayout("2006-01-02T15:04:05.000Z07:00")
	encoder := zapcore.NewJSONEncoder(format)
	if f, ok := w.to.(*os.File); ok && isatty.IsTerminal(f.Fd()) {
		format.EncodeTime, format.ConsoleSeparator = zapcore.TimeEncoderOfLayout("15:04:05.000"), " "
		encoder = zapcore.NewConsoleEncoder(format)
	}
	core := zapcore.NewCore(encoder, zapcore.Lock(zapcore.AddSync(w)), zap.InfoLevel)
	return zap.New(zapcore.NewSamplerWithOptions(core, time.Second, linesPerSecond, 0))
}
