package typed

import (
	"errors"
	"testing"
)

func TestPluginThatCannotCheckRolesRefusesToRetryAndCancel(t *testing.T) {
	if err := checkOperator(cancelMethod); !errors.Is(err, ErrForbidden) {
		t.Errorf("cancel: %v", err)
	}
	if err := checkOperator(retryMethod); !errors.Is(err, ErrForbidden) {
		t.Errorf("retry: %v", err)
	}
}
