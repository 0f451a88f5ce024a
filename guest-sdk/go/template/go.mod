// The `example/` prefix avoids conflicts with standard packages, such as `time`.
module example/NAME

go 1.27

require quorate v0.0.0

replace quorate => ./quorate
