//! Compiles the archive's protobuf messages, which embed messages of the client API.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=proto");
    let descriptors = protox::compile(["archive.proto"], ["proto", "../proto/proto"])?;
    tonic_prost_build::configure()
        .build_client(false)
        .build_server(false)
        .bytes(".")
        .extern_path(".quorate.v1", "::quorate_proto::v1")
        .compile_fds(descriptors)?;
    Ok(())
}
