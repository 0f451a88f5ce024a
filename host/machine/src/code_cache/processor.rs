//! Detects the features of this machine's CPU.

/// Returns the architecture and the CPU features that compiled code may depend on, separated by commas. Code
/// compiled for different features can crash.
pub(super) fn features() -> String {
    let mut found = vec![std::env::consts::ARCH];
    macro_rules! detect {
        ($is_detected:ident: $($feature:tt)*) => {
            $(if std::arch::$is_detected!($feature) {
                found.push($feature);
            })*
        };
    }
    #[cfg(target_arch = "x86_64")]
    detect!(is_x86_feature_detected: "sse3" "ssse3" "sse4.1" "sse4.2" "popcnt" "avx" "avx2" "fma" "bmi1" "bmi2" "lzcnt" "avx512f"
        "avx512vl" "avx512dq" "avx512bitalg" "avx512vbmi" "cmpxchg16b");
    #[cfg(target_arch = "aarch64")]
    detect!(is_aarch64_feature_detected: "lse" "paca" "fp16");
    found.join(",")
}
