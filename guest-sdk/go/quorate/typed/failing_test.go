package typed

import (
	"errors"
	"testing"
)

func TestPluginThatCannotCheckRolesRefusesToCancel(t *testing.T) {
	if err := checkOperator(cancelMethod); !errors.Is(err, ErrForbidden) {
		t.Errorf("cancel: %v", err)
	}
	if err := checkOperator(retryMethod); err != nil {
		t.Errorf("retry: %v", err)
	}
}
