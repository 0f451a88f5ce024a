//! Defines the limits on a plugin's size and complexity.

/// Limits on a plugin's size and complexity. They bound the compilation work that a hostile upload can cause,
/// and keep plugins within the capacity of the instance pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PluginLimits {
    /// The maximum size of a plugin, in bytes.
    pub bytes_max: usize,
    /// The maximum number of core modules, including those of nested components.
    pub modules_max: u32,
    /// The maximum number of core module and nested component instances that instantiating the plugin may
    /// create. Compared with an upper-bound estimate.
    pub instances_max: u32,
    /// The maximum number of linear memories in one instance of the plugin.
    pub memories_max: u32,
    /// The maximum number of tables in one instance of the plugin.
    pub tables_max: u32,
    /// The maximum number of functions with a body, across all modules.
    pub functions_max: u32,
    /// The maximum size of one function body, in bytes.
    pub function_bytes_max: u32,
    /// The maximum estimated compilation effort of one function, in units of about 0.2 microseconds on one
    /// core. Also bounds the compiler's memory: a hundred million units need about a gigabyte.
    pub function_effort_max: u64,
    /// The maximum total compilation effort of all functions, in the units of `function_effort_max`.
    pub effort_max: u64,
    /// The maximum nesting depth of loops in one function.
    pub loop_depth_max: u32,
    /// The maximum number of nested components.
    pub components_max: u32,
}

impl PluginLimits {
    /// No limits, for plugins that were already accepted at upload. Lowering a limit must not stop the groups
    /// that run them.
    pub(crate) const UNLIMITED: Self = Self {
        bytes_max: usize::MAX,
        modules_max: u32::MAX,
        instances_max: u32::MAX,
        memories_max: u32::MAX,
        tables_max: u32::MAX,
        functions_max: u32::MAX,
        function_bytes_max: u32::MAX,
        function_effort_max: u64::MAX,
        effort_max: u64::MAX,
        loop_depth_max: u32::MAX,
        components_max: u32::MAX,
    };
}

impl Default for PluginLimits {
    /// The defaults fit Python and JavaScript interpreters, which are the largest known plugins: about 40 MB
    /// in a few dozen modules.
    fn default() -> Self {
        Self {
            bytes_max: 64 << 20,
            modules_max: 128,
            instances_max: 512,
            memories_max: 32,
            tables_max: 64,
            functions_max: 200_000,
            function_bytes_max: 1 << 20,
            function_effort_max: 100_000_000,
            effort_max: 500_000_000,
            loop_depth_max: 100,
            components_max: 64,
        }
    }
}
