//! The input of the transport `tor`: replies of the control port and of SOCKS5, and frames.

pub(crate) fn replies(bytes: &[u8]) {
    peerglass_net::transports::Tor::decode(bytes);
}
